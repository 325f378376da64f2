//! Hides the secrets of a request in its answer. A service may quote the request, and the answer becomes a reason, which
//! more callers can read than the definition.

use std::cmp::Reverse;

use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, Uri};
use percent_encoding::percent_decode_str;
use reckon_security::secrets::HIDDEN;

/// A shorter value would hide parts of ordinary words.
const SECRET_BYTES_MIN: usize = 6;

/// The password and the query of a URL, and the values of headers. The longest come first, because they contain others.
#[derive(Debug)]
pub struct Secrets(Vec<String>);

impl Secrets {
    pub fn of(url: &str, headers: &HeaderMap) -> Self {
        let uri = url.parse::<Uri>().unwrap_or_default();
        let query = uri.query().unwrap_or_default();
        let values = query.split('&').filter_map(|pair| pair.split_once('=')).map(|it| it.1);
        let user = uri.authority().and_then(|it| it.as_str().rsplit_once('@')).map(|it| it.0);
        let password = user.map(|user| user.split_once(':').map_or(user, |it| it.1));
        let mut secrets = Vec::new();
        for part in values.chain([query]).chain(password) {
            secrets.extend([part.to_owned(), percent_decode_str(part).decode_utf8_lossy().into()]);
        }
        for (_, value) in headers.iter().filter(|it| ![USER_AGENT, CONTENT_TYPE].contains(it.0)) {
            // A credential follows its scheme, such as `Bearer`.
            let value = value.to_str().unwrap_or_default();
            secrets.extend(value.rsplit(' ').next().map(str::to_owned));
        }
        secrets.retain(|secret| secret.len() >= SECRET_BYTES_MIN);
        secrets.sort_unstable_by_key(|secret| Reverse(secret.len()));
        Self(secrets)
    }

    pub fn hide_in(&self, answer: String) -> String {
        self.0.iter().fold(answer, |answer, secret| answer.replace(secret, HIDDEN))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_secrets_are_hidden() {
        let headers = [("authorization", "Bearer token-1"), ("user-agent", "reckon/1")];
        let headers = headers.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
        let url = "http://ann:letmein@a.test/in?v=2&sig=open%20up";
        let secrets = Secrets::of(url, &headers.into_iter().collect());
        for (answer, expected) in [
            ("no route /in?v=2&sig=open%20up", "no route /in?<hidden>"),
            ("sig 'open up' of ann:letmein", "sig '<hidden>' of ann:<hidden>"),
            ("token-1 has expired", "<hidden> has expired"),
            ("reckon/1 needs version 2", "reckon/1 needs version 2"),
        ] {
            assert_eq!(secrets.hide_in(answer.to_owned()), expected);
        }
    }
}
