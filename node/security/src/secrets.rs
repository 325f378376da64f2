//! Hides secrets in messages. A user can give a token, a key or a password in the place of any other argument, and
//! messages quote their arguments.

use std::io::{self, Write};

/// The text in the place of a secret.
pub const HIDDEN: &str = "<hidden>";

/// The first characters of PEM in base64, as in a Secret, and of keys in PKCS #8 without their PEM lines: Ed25519 and P-256.
const ENCODED_KEYS: [&str; 3] = ["LS0tLS1CRUdJTi", "MC4CAQAwBQYDK2Vw", "MIGHAgEAMBMG"];

/// Replaces tokens, private keys, and the passwords and queries of URLs. A text in JSON stays valid.
pub fn hide(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let before = &text[..text.len() - rest.len()];
        let length = secret_length(before, rest);
        if length > 0 {
            shown.push_str(HIDDEN);
        } else {
            shown.push(first);
        }
        rest = &rest[length.max(first.len_utf8())..];
    }
    shown.split_inclusive(ends_word).map(hide_in_url).collect()
}

/// As [`hide`], for a text that may quote the arguments and variables in `given`. Only these show where a password ends
/// if it contains spaces, quotes or commas.
pub fn hide_given(text: &str, given: impl IntoIterator<Item = String>) -> String {
    let mut text = text.to_owned();
    for argument in given {
        let (scheme, rest) = split_scheme(&argument);
        let Some((user, password, _)) = split_password(scheme, rest) else { continue };
        let escaped = format!("{password:?}");
        // A list is split at its commas before a message quotes its first part.
        let first_part = password.split(',').next().unwrap_or_default();
        for form in [&escaped[1..escaped.len() - 1], password, first_part] {
            if !form.is_empty() {
                text = text.replace(&format!("{user}:{form}"), &format!("{user}:{HIDDEN}"));
            }
        }
    }
    hide(&text)
}

/// Hides the secrets in a log. Each write must consist of whole lines.
#[derive(Debug)]
pub struct Hiding<W>(pub W);

impl<W: Write> Write for Hiding<W> {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        self.0.write_all(hide(&String::from_utf8_lossy(lines)).as_bytes())?;
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// The number of bytes of a secret at the start of `rest`; 0: there is none.
fn secret_length(before: &str, rest: &str) -> usize {
    let is_encoded = |c: char| c.is_ascii_alphanumeric() || "+/=_-.".contains(c);
    let word = || &rest[..rest.find(|c| !is_encoded(c)).unwrap_or(rest.len())];
    if before.ends_with("PRIVATE KEY-----") {
        return pem_length(rest);
    }
    let is_key = ENCODED_KEYS.iter().any(|start| rest.starts_with(start))
        || rest.starts_with(crate::password::PREFIX) && word().len() > 32;
    if is_key || before.ends_with("Bearer ") || before.ends_with("bearer ") {
        return word().len();
    }
    // An error of YAML quotes numbered lines of its file, which may be a key.
    if before.strip_suffix(" | ").is_some_and(|it| it.ends_with(|c: char| c.is_ascii_digit())) {
        let fills_line = !rest[word().len()..].starts_with([':', ' ']);
        if fills_line && word().len() >= 16 {
            return word().len();
        }
    }
    // JSON in base64 begins with these letters. Only a token has dots.
    if rest.starts_with("eyJ") && !before.ends_with(char::is_alphanumeric) {
        let has_parts = word().trim_end_matches('.').find('.').is_some_and(|dot| dot >= 16);
        return if has_parts { word().len() } else { 0 };
    }
    0
}

/// The length of the base64 lines at the start of a text. Their line breaks may be escaped, or replaced by spaces.
fn pem_length(text: &str) -> usize {
    let is_body = |c: char| c.is_ascii_alphanumeric() || c.is_whitespace() || "+/=".contains(c);
    let mut rest = text.trim_start_matches(is_body);
    while let Some(next) = rest.strip_prefix("\\n").or_else(|| rest.strip_prefix("\\r")) {
        rest = next.trim_start_matches(is_body);
    }
    let body = &text[..text.len() - rest.len()];
    if body.len() > "\\r\\n".len() { body.len() } else { 0 }
}

fn ends_word(c: char) -> bool {
    c.is_whitespace() || "`'\"\\".contains(c)
}

/// `word` may end with its separator.
fn hide_in_url(word: &str) -> String {
    let url = word.trim_end_matches(ends_word);
    let end = &word[url.len()..];
    let (scheme, rest) = split_scheme(url);
    let mut rest = match (split_password(scheme, rest), rest.split_once('@')) {
        // The `@` may be a part of the query.
        (Some((user, password, _)), _) if password.contains('?') && password.contains('=') => {
            format!("{user}:{HIDDEN}")
        }
        (Some((user, _, host)), _) => format!("{user}:{HIDDEN}@{host}"),
        // A user without a password is a token.
        (None, Some((user, host))) if is_web(scheme) && !user.contains(['/', '?', '#']) => {
            format!("{HIDDEN}@{host}")
        }
        _ => rest.to_owned(),
    };
    if let Some((path, query)) = rest.split_once('?')
        && (!scheme.is_empty() || has_port(path))
        && query.contains('=')
    {
        rest = format!("{path}?{HIDDEN}");
    }
    format!("{scheme}{rest}{end}")
}

fn split_scheme(url: &str) -> (&str, &str) {
    url.split_at(url.find("://").map_or(0, |at| at + "://".len()))
}

/// The user, the password, and the text after its `@`.
fn split_password<'a>(scheme: &str, rest: &'a str) -> Option<(&'a str, &'a str, &'a str)> {
    let (credentials, host) = rest.rsplit_once('@')?;
    let (user, password) = credentials.split_once(':')?;
    // `issuer#subject` is the name of a caller, and its issuer may have a port.
    let is_port = |(port, _): (&str, &str)| port.parse::<u16>().is_ok();
    let is_caller = is_web(scheme)
        && password.contains('#')
        && (user.starts_with('[') || password.split_once(['/', '#']).is_some_and(is_port));
    let is_url = !scheme.is_empty() || has_port(host);
    (is_url && !is_caller && !user.contains(['/', '?', '#', '"'])).then_some((user, password, host))
}

fn is_web(scheme: &str) -> bool {
    scheme.ends_with("http://") || scheme.ends_with("https://")
}

fn has_port(host: &str) -> bool {
    host.rsplit_once(':').is_some_and(|(_, port)| port.starts_with(|c: char| c.is_ascii_digit()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::capability::{self, Draft, Key};
    use crate::right::{Actions, Scope};

    #[test]
    fn tokens_and_keys_are_hidden() {
        let key = Key::generate();
        let draft = Draft::new("reckon://shop/orders", &[Actions::ALL], &[Scope::All], 1000);
        let token = capability::create(&key, &draft).unwrap();
        assert_eq!(hide(&format!("`{token}`: not found")), "`<hidden>`: not found");
        assert_eq!(hide(&format!("stream/{token:.100}")), "stream/<hidden>");
        assert_eq!(hide("host:7430?token=a"), "host:7430?<hidden>");
        let pem = key.to_pem();
        let body = pem.lines().nth(1).unwrap();
        for text in [pem.clone(), pem.replace('\n', " "), format!("{pem:?}"), body.to_owned()] {
            assert!(!hide(&text).contains(&body[40..]), "{text}");
        }
        serde_json::from_str::<String>(&hide(&format!("{pem:?}"))).unwrap();
    }

    #[test]
    fn urls_headers_and_quoted_lines_lose_secrets() {
        for (text, expected) in [
            ("`s3://id:se/cret@bucket/a` is", "`s3://id:<hidden>@bucket/a` is"),
            ("'ann:secret@store:7430'", "'ann:<hidden>@store:7430'"),
            ("\"https://a.test/in?sig=secret\"", "\"https://a.test/in?<hidden>\""),
            ("3 | WtwMaVp7bKvHYBZcKa6R+/\n4 | max_age: 3d", "3 | <hidden>\n4 | max_age: 3d"),
            ("esdb://ann:1#secret@one", "esdb://ann:<hidden>@one"),
            ("https://secret@a.test", "https://<hidden>@a.test"),
            ("https://a.test:1/?to=a@b&sig=secret", "https://a.test:<hidden>"),
            ("Authorization: Bearer secret", "Authorization: Bearer <hidden>"),
        ] {
            assert_eq!(hide(text), expected);
        }
    }

    #[test]
    fn given_password_may_have_any_character() {
        for character in ' '..='~' {
            let url = format!("esdb://ann:left{character}right@one?tls=false");
            let text = format!("'{url}' {url:?} `{}`", url.split(',').next().unwrap());
            let shown = hide_given(&text, [format!("--from={url}")]);
            assert!(!shown.contains("left") && !shown.contains("right"), "{shown}");
        }
    }

    #[test]
    fn log_lines_lose_secrets() {
        let mut log = Hiding(Vec::new());
        log.write_all(b"url=http://ann:secret@a tries=2").unwrap();
        assert_eq!(log.0, b"url=http://ann:<hidden>@a tries=2");
    }

    #[test]
    fn other_texts_stay() {
        for text in [
            "the header `authorization: Bearer <token>`",
            "https://login.test:8443#ada@example.org lacks stream/read on stream/user:ada@example.org",
            "user:ada@example.org, größe-?, reckon://shop/orders/stream/a-?",
            "eyJ0b3RhbCI6MTIsIm4iOjF9.",
        ] {
            assert_eq!(hide(text), text);
        }
    }
}
