//! The value of `--time-format`. jiff accepts formats with which it would read a wrong time: it ignores a zone in the
//! plain text of a format, and takes the last of two values for a field.

use std::str::FromStr;

/// A checked format of strftime.
#[derive(Debug, Clone)]
pub struct TimeFormat {
    pub text: String,
    /// The plain text has a name of UTC, so the times are not local.
    pub names_utc: bool,
}

impl FromStr for TimeFormat {
    /// A message for the user.
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let unescaped = text.replace("%%", " ");
        let (specifiers, plain_texts) = split(&unescaped);
        check_specifiers(&specifiers)?;
        if plain_texts.iter().copied().any(has_signed_number) {
            return Err("an offset as plain text would be ignored; write %z or %:z".to_owned());
        }
        Ok(Self { text: text.to_owned(), names_utc: plain_texts.into_iter().any(is_name_of_utc) })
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

fn has_signed_number(plain: &str) -> bool {
    let mut after_signs = plain.split(['+', '-', '\u{2212}']).skip(1);
    after_signs.any(|rest| rest.starts_with(|first: char| first.is_ascii_digit()))
}

/// With further words, it may name another zone, such as `GMT Daylight Time`.
fn is_name_of_utc(plain: &str) -> bool {
    let words = plain.trim_matches(|outer: char| !outer.is_alphabetic());
    ["Z", "UTC", "GMT"].iter().any(|name| words.eq_ignore_ascii_case(name))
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
            ("%FT%T+00:00", "%z"),
            ("%FT%T-05", "%z"),
            ("%FT%R:00-05", "%z"),
            ("%F %T -0500", "%z"),
            ("%a %b %e %T +0100 %Y", "%z"),
            ("%a %b %d %Y %T GMT-0500 (EST)", "%z"),
            ("%F %T UTC+2", "%z"),
            ("%F %T UTC\u{2212}05:00", "%z"),
            ("%FT%T.000-0500", "%z"),
            ("%Y-%m-%d-05:00", "%z"),
            ("%C%y-%m-%d", "%y reads"),
        ] {
            let refusal = format.parse::<TimeFormat>().unwrap_err();
            assert!(refusal.contains(expected), "{format}: {refusal}");
        }
    }

    #[test]
    fn name_of_utc_is_found_anywhere() {
        for (format, names_utc) in [
            ("%FT%TZ", true),
            ("%FT%T%.fz", true),
            ("%FT%T.000Z", true),
            ("%a %b %e %T UTC %Y", true),
            ("%F %T (GMT)", true),
            ("UTC %F %T", true),
            ("%a, %d %b %Y %T%.3f %:z", false),
            ("%D %I:%M %p", false),
            ("%Y%m%d 100%%d", false),
            ("%s%.f", false),
            ("%F %T (GMT Daylight Time)", false),
            ("%F %T CET", false),
            ("%d-%m-%Y", false),
            ("%d.%m.%Y, Zeit %R", false),
        ] {
            assert_eq!(format.parse::<TimeFormat>().unwrap().names_utc, names_utc, "{format}");
        }
    }
}
