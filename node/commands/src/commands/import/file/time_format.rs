//! The value of `--time-format`. jiff accepts formats with which it would read a wrong time: it takes the last of two
//! values for a field, and skips plain text such as `EST` or `PM`. So plain text must be known to be harmless, or be
//! marked with `%{…}`.

use std::str::FromStr;

use super::fault::quoted;

/// The specifiers that jiff can read.
const SPECIFIERS: &str = "%AaBbCDdeFfGgHhIjklMmNnPpQRSsTtUuVWwYyz";
/// What may stand between `%` and the letter of a specifier, besides digits.
const FLAGS: &str = "_-^#.:";
const SEPARATORS: &str = ".,:;/\\_|@'\"()[]、，：（）";
/// Chinese, Japanese and Korean write a unit behind each number, and no space behind that.
const UNITS: &str = "年月日時时点分秒년월일시분초";
const FILLERS: [&str; 11] = ["T", "t", "W", "-W", "h", "m", "s", "at", "um", "Uhr", "à"];
const NAMES_OF_UTC: [&str; 6] = ["Z", "UT", "UTC", "utc", "GMT", "Zulu"];
/// Not even a mark permits these. `am` is missing, because it is also a German word.
const HALVES_OF_DAY: [&str; 13] = [
    "AM", "PM", "pm", "a.m", "p.m", "a. m", "p. m", "午前", "午後", "上午", "下午", "오전", "오후",
];

/// A checked format of strftime.
#[derive(Debug, Clone)]
pub struct TimeFormat {
    /// The format for jiff, without `%{` and `}`.
    pub text: String,
    /// Whether its plain text names UTC.
    pub is_utc: bool,
    pub has_marked_text: bool,
}

/// The parts of a format, each kind in its order.
#[derive(Default)]
struct Parts<'a> {
    /// The format for jiff.
    text: String,
    /// The letters of the specifiers.
    specifiers: String,
    plain_texts: Vec<&'a str>,
    marked_texts: Vec<&'a str>,
}

impl FromStr for TimeFormat {
    /// A message for the user.
    type Err = String;

    fn from_str(format: &str) -> Result<Self, String> {
        let parts = split(format)?;
        if parts.plain_texts.iter().chain(&parts.marked_texts).copied().any(names_half_of_day) {
            return Err("a word for AM or PM would be ignored; write %I and %p, which reads only these two words, and \
                        convert a file with other ones"
                .to_owned());
        }
        check_specifiers(&parts.specifiers)?;
        let has_marked_text = !parts.marked_texts.is_empty();
        let mut is_utc = false;
        for plain in parts.plain_texts {
            is_utc |= names_utc(plain)?;
        }
        // In `GMT%{+9}`, the marked text changes the zone.
        if is_utc && has_marked_text && !parts.specifiers.contains(['z', 's']) {
            return Err("the text in %{…} may change the zone; put the name of UTC in %{…} too, and give the offset with \
                        --time-zone"
                .to_owned());
        }
        Ok(Self { text: parts.text, is_utc, has_marked_text })
    }
}

fn split(mut format: &str) -> Result<Parts<'_>, String> {
    let mut parts = Parts::default();
    while let Some((plain, rest)) = format.split_once('%') {
        parts.text.push_str(plain);
        parts.plain_texts.push(plain);
        if let Some(marked) = rest.strip_prefix('{') {
            let (marked, rest) = marked.split_once('}').ok_or("%{ lacks its }")?;
            parts.text.push_str(&marked.replace('%', "%%"));
            parts.marked_texts.push(marked);
            format = rest;
        } else {
            let is_flag = |flag: char| flag.is_ascii_digit() || FLAGS.contains(flag);
            let mut letters = rest.trim_start_matches(is_flag).chars();
            parts.specifiers.push(letters.next().ok_or("the last % lacks its letter")?);
            format = letters.as_str();
            parts.text.push('%');
            parts.text.push_str(&rest[..rest.len() - format.len()]);
        }
    }
    parts.text.push_str(format);
    parts.plain_texts.push(format);
    Ok(parts)
}

fn names_half_of_day(text: &str) -> bool {
    let is_latin = |letter: char| letter.is_ascii_alphabetic();
    let mut around = HALVES_OF_DAY.iter().filter_map(|word| text.split_once(word));
    around.any(|(before, after)| !before.ends_with(is_latin) && !after.starts_with(is_latin))
}

/// Whether a plain text names UTC. Refuses one that may say anything else about the time.
fn names_utc(plain: &str) -> Result<bool, String> {
    // Between spaces, `z` is a word of several languages.
    if plain == "z" {
        return Ok(true);
    }
    let mut is_utc = false;
    let without_area = plain.replace("Etc/", "");
    for word in without_area.split(|next: char| next.is_whitespace() || SEPARATORS.contains(next)) {
        let word = word.trim_matches(|outer: char| outer == '0' || UNITS.contains(outer));
        if NAMES_OF_UTC.contains(&word) {
            is_utc = true;
        } else if !FILLERS.contains(&word) && !word.chars().all(|dash| dash == '-') {
            return Err(describe_unknown(plain.trim()));
        }
    }
    Ok(is_utc)
}

fn describe_unknown(plain: &str) -> String {
    format!(
        "{} is plain text, which would be ignored. %z or %:z reads an offset, %Q a name such as Asia/Tokyo, and %B the \
         English name of a month. If the text says nothing about the time, write {}. If it names a zone, do the same \
         and give its offset with --time-zone. Otherwise convert the file",
        quoted(plain),
        quoted(&format!("%{{{plain}}}"))
    )
}

fn check_specifiers(specifiers: &str) -> Result<(), String> {
    let mut read = String::new();
    for specifier in specifiers.chars() {
        if specifier == 'Z' {
            return Err("%Z cannot be read, because an abbreviation can mean several zones; write it as in %{EST}, and \
                        give its offset with --time-zone"
                .to_owned());
        }
        if !SPECIFIERS.contains(specifier) {
            return Err(format!(
                "%{specifier} cannot be read; use specifiers such as those of %Y-%m-%d %H:%M:%S"
            ));
        }
        let fields = name_fields(specifier);
        if fields.chars().any(|field| read.contains(field)) {
            return Err(format!(
                "%{specifier} reads a part of the time again; %m is the month, %M the minute, %S the second, and %s \
                 the seconds since 1970"
            ));
        }
        read.push_str(fields);
    }
    if specifiers.contains(['I', 'l']) != specifiers.contains(['p', 'P']) {
        return Err(
            "an hour from 1 to 12 needs both %I and %p, and one from 0 to 23 only %H".to_owned()
        );
    }
    Ok(())
}

/// The fields that a specifier reads, each as the letter of its usual specifier.
const fn name_fields(specifier: char) -> &'static str {
    match specifier {
        'Y' | 'y' | 'C' | 'G' | 'g' => "Y",
        'm' | 'b' | 'B' | 'h' => "m",
        'd' | 'e' => "d",
        'j' => "md",
        'H' | 'I' | 'k' | 'l' => "H",
        'M' => "M",
        'S' => "S",
        'F' | 'D' => "Ymd",
        'R' => "HM",
        'T' => "HMS",
        's' => "YmdHMS",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistaken_formats_are_refused() {
        for (format, expected) in [
            ("%d.%m.%Y %H:%m", "%m reads"),
            ("%e %b %Y %H:%-m", "%m reads"),
            ("%F %T.%S", "%S reads"),
            ("%F %H:%M:%s", "%s reads"),
            ("%C%y-%m-%d", "%y reads"),
            ("%Y-%m-%j", "%j reads"),
            ("%F %I:%M", "%p"),
            ("%F %H:%M %p", "%p"),
            ("%F %T (PM)", "a word for AM or PM"),
            ("%F %T %{p. m.}", "a word for AM or PM"),
            ("%F %{午後}%T", "a word for AM or PM"),
            ("%F 下午%I:%M", "a word for AM or PM"),
            ("%F %T %Z", "%{EST}"),
            ("%c", "%c cannot be read"),
            ("%F %時", "%時 cannot be read"),
            ("%F %-", "lacks its letter"),
            ("%F %T %{JST", "lacks its }"),
            ("%F %T GMT%{+9}", "may change the zone"),
            ("%F %T GMT %{夏令时}", "may change the zone"),
        ] {
            let refusal = format.parse::<TimeFormat>().unwrap_err();
            assert!(refusal.contains(expected), "{format}: {refusal}");
        }
    }

    #[test]
    fn unknown_text_must_be_marked() {
        for text in [
            "AMT",
            "時半",
            ":30",
            "+00:00",
            "-05",
            ".000-0500",
            "GMT-0500 (EST)",
            "UTC + 3",
            "UTC\u{2212}05:00",
            "UTC\u{ff0b}9",
            "UTC+",
            "GMT 0300",
            "(GMT Daylight Time)",
            "GMT 夏令时",
            "UTC东八区",
            "ＵＴＣ",
            "協定世界時",
            "日本時間",
            "CET",
            "МСК",
            "Asia/Tokyo",
            "Etc/GMT+9",
            "z",
        ] {
            let refusal = format!("%F %H {text}").parse::<TimeFormat>().unwrap_err();
            assert!(refusal.contains(&format!("write `%{{{text}}}`")), "{refusal}");
            let marked: TimeFormat = format!("%F %H %{{{text}}}").parse().unwrap();
            assert_eq!((marked.text, marked.is_utc), (format!("%F %H {text}"), false));
        }
    }

    #[test]
    fn harmless_text_needs_no_mark() {
        for (format, is_utc) in [
            ("%FT%TZ", true),
            ("%FT%T%.fz", true),
            ("%FT%T.000Z", true),
            ("%FT%TZ[Etc/UTC]", true),
            ("%a %b %e %T UTC %Y", true),
            ("%F %T (GMT)", true),
            ("UTC %F %T", true),
            ("%F %T（UTC）", true),
            ("%F %H時%M分UTC", true),
            ("%Y年%m月%d日 %H時", false),
            ("%a, %d %b %Y %T%.3f %:z", false),
            ("%D - %I:%M %p", false),
            ("%Y%m%d%%", false),
            ("%s%.f", false),
            ("%G-W%V-%uT00:00", false),
            ("%d/%m/%Y at %Hh%M", false),
            ("%d.%m.%Y um %R:00 Uhr", false),
        ] {
            let parsed: TimeFormat = format.parse().unwrap();
            assert_eq!((parsed.text.as_str(), parsed.is_utc), (format, is_utc));
        }
    }
}
