//! The value of `--time-format`. jiff accepts formats with which it would read a wrong time: it ignores a zone in the
//! plain text of a format, and takes the last of two values for a field.

use std::str::FromStr;

/// A checked format of strftime.
#[derive(Debug, Clone)]
pub struct TimeFormat {
    pub text: String,
    pub plain_zone: PlainZone,
}

/// The zone that the plain text of a format names. A later variant has precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PlainZone {
    Absent,
    Utc,
    /// An abbreviation such as `EST`, or a name such as `Asia/Tokyo`.
    Other,
}

impl FromStr for TimeFormat {
    /// A message for the user.
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let unescaped = text.replace("%%", " ");
        let (specifiers, plain_texts) = split(&unescaped);
        check_specifiers(&specifiers)?;
        let reads_offset_as_hour = |(plain, next): (&&str, &char)| {
            *next == 'H'
                && plain.trim_end().ends_with(is_sign)
                && find_zone(plain) == PlainZone::Utc
        };
        if plain_texts.iter().copied().any(has_signed_number)
            || plain_texts.iter().zip(&specifiers).any(reads_offset_as_hour)
        {
            return Err("an offset as plain text would be ignored; write %z or %:z".to_owned());
        }
        if plain_texts.iter().copied().any(names_half_of_day) {
            return Err("AM or PM as plain text would be ignored; write %I and %p, which reads only these two words".to_owned());
        }
        let plain_zone = plain_texts.into_iter().map(find_zone).fold(PlainZone::Absent, Ord::max);
        Ok(Self { text: text.to_owned(), plain_zone })
    }
}

/// The letters of the specifiers without their flags, and the plain texts around them.
fn split(format: &str) -> (Vec<char>, Vec<&str>) {
    let mut parts = format.split('%');
    let mut specifiers = Vec::new();
    let mut plain_texts = Vec::from_iter(parts.next());
    for part in parts {
        let mut rest = part.trim_start_matches(|flag: char| !flag.is_ascii_alphabetic()).chars();
        specifiers.extend(rest.next());
        plain_texts.push(rest.as_str());
    }
    (specifiers, plain_texts)
}

/// Plus, minus and the dashes, also in their small and full-width forms.
const fn is_sign(sign: char) -> bool {
    matches!(
        sign,
        '+' | '-' | '\u{2010}'
            ..='\u{2015}' | '\u{2212}' | '\u{fe62}' | '\u{fe63}' | '\u{ff0b}' | '\u{ff0d}'
    )
}

fn has_signed_number(plain: &str) -> bool {
    let mut after_signs = plain.split(is_sign).skip(1);
    after_signs.any(|rest| rest.trim_start().starts_with(|first: char| first.is_ascii_digit()))
}

fn names_half_of_day(plain: &str) -> bool {
    // `am` is also a German word.
    let is_english = |word: &str| matches!(word, "AM" | "PM" | "pm" | "a.m." | "p.m.");
    let asian = ["午前", "午後", "上午", "下午", "오전", "오후"];
    plain.split_whitespace().any(is_english) || asian.iter().any(|word| plain.contains(word))
}

fn find_zone(plain: &str) -> PlainZone {
    // Chinese, Japanese and Korean write a unit behind each number, and no space behind that.
    let plain = plain.trim_start_matches(|unit| "年月日時时点分秒년월일시분초".contains(unit));
    let words = || plain.split(|next: char| !next.is_alphabetic()).filter(|word| !word.is_empty());
    let names_utc = |word: &str| {
        let names = ["UT", "UTC", "GMT", "Etc", "Zulu"];
        // Between spaces, `z` is a word of several languages.
        word == "Z" || plain == "z" || names.iter().any(|name| word.eq_ignore_ascii_case(name))
    };
    let is_abbreviation =
        |word: &str| word.len() > 1 && word.bytes().all(|letter| letter.is_ascii_uppercase());
    let is_path = plain.contains('/') && words().count() > 1;
    // A number behind the name may be an offset.
    let ends_with_word =
        plain.chars().rfind(|it| it.is_alphanumeric()).is_some_and(char::is_alphabetic);
    let may_name_zone = |word: &str| {
        let mut latin_parts = word.split(|letter: char| !letter.is_ascii());
        names_utc(word) || word == "Time" || latin_parts.any(is_abbreviation)
    };
    if ends_with_word && words().all(names_utc) {
        PlainZone::Utc
    } else if is_path || words().any(may_name_zone) {
        PlainZone::Other
    } else {
        PlainZone::Absent
    }
}

fn check_specifiers(specifiers: &[char]) -> Result<(), String> {
    let mut read = String::new();
    for &specifier in specifiers {
        let fields = name_fields(specifier);
        if fields.chars().any(|field| read.contains(field)) {
            return Err(format!(
                "%{specifier} reads a part of the time again; %m is the month, %M the minute, %S the second, and %s \
                 the seconds since 1970"
            ));
        }
        read.push_str(fields);
    }
    let has_any = |letters: &str| specifiers.iter().any(|specifier| letters.contains(*specifier));
    if has_any("Il") != has_any("pP") {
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
            ("%F %I:%M", "%p"),
            ("%F %H:%M %p", "%p"),
            ("%D %H:%M PM", "%p"),
            ("%Y/%m/%d 午後%H:%M", "%p"),
            ("%FT%T+00:00", "%z"),
            ("%FT%T-05", "%z"),
            ("%FT%R:00-05", "%z"),
            ("%F %T -0500", "%z"),
            ("%a %b %e %T +0100 %Y", "%z"),
            ("%a %b %d %Y %T GMT-0500 (EST)", "%z"),
            ("%F %T UTC+2", "%z"),
            ("%F %T UTC + 3", "%z"),
            ("%F %T UTC\u{2013}5", "%z"),
            ("%F %T UTC\u{2212}05:00", "%z"),
            ("%F %T UTC\u{ff0b}9", "%z"),
            ("%F UTC+%H", "%z"),
            ("%FT%T.000-0500", "%z"),
            ("%Y-%m-%d-05:00", "%z"),
            ("%C%y-%m-%d", "%y reads"),
        ] {
            let refusal = format.parse::<TimeFormat>().unwrap_err();
            assert!(refusal.contains(expected), "{format}: {refusal}");
        }
    }

    #[test]
    fn zone_is_found_anywhere_in_plain_text() {
        use PlainZone::{Absent, Other, Utc};
        for (format, zone) in [
            ("%FT%TZ", Utc),
            ("%FT%T%.fz", Utc),
            ("%FT%T.000Z", Utc),
            ("%FT%TZ[Etc/UTC]", Utc),
            ("%a %b %e %T UTC %Y", Utc),
            ("%F %T (GMT)", Utc),
            ("UTC %F %T", Utc),
            ("UTC--%FT%H-%M-%S", Utc),
            ("%F %T（UTC）", Utc),
            ("%F %H時%M分UTC", Utc),
            ("%Y年%m月%d日 %H時", Absent),
            ("%F %T (GMT Daylight Time)", Other),
            ("%F %T CET", Other),
            ("%F %T GMT 夏令时", Other),
            ("%F %T UTC东八区", Other),
            ("%F %T GMT 0300", Other),
            ("%F %T Eastern Standard Time", Other),
            ("%F %T Asia/Tokyo", Other),
            ("%a, %d %b %Y %T%.3f %:z", Absent),
            ("%D %I:%M %p", Absent),
            ("%Y%m%d 100%%d", Absent),
            ("%s%.f", Absent),
            ("%d/%m/%Y at %Hh%M", Absent),
            ("%d.%m.%Y z %R Uhr", Absent),
        ] {
            assert_eq!(format.parse::<TimeFormat>().unwrap().plain_zone, zone, "{format}");
        }
    }
}
