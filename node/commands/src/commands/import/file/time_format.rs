//! Checks the value of `--time-format`. jiff accepts formats with which it would read a wrong time.

/// Returns the format, or a message for the user.
pub fn parse_format(format: &str) -> Result<String, String> {
    let specifiers = list_specifiers(format);
    let mut read = String::new();
    for &specifier in &specifiers {
        let fields = name_fields(specifier);
        // The last value would win.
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
    if ends_with_offset(format) {
        return Err("an offset as plain text would be ignored; write %z or %:z".to_owned());
    }
    Ok(format.to_owned())
}

/// The letters of the specifiers, without their flags.
fn list_specifiers(format: &str) -> Vec<char> {
    let find_letter = |text: &str| text.chars().find(char::is_ascii_alphabetic);
    format.replace("%%", "").split('%').skip(1).filter_map(find_letter).collect()
}

/// The fields that a specifier reads, each as the letter of its usual specifier.
const fn name_fields(specifier: char) -> &'static str {
    match specifier {
        'Y' | 'y' => "Y",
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

fn ends_with_offset(format: &str) -> bool {
    let start = format.trim_end_matches(|last: char| last.is_ascii_digit() || last == ':');
    let digits = format.len() - start.len();
    // `-01` could be a day.
    (start.ends_with('+') && digits >= "01".len())
        || (start.ends_with('-') && digits >= "0100".len())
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
            ("%F %T -0500", "%z"),
        ] {
            let refusal = parse_format(format).unwrap_err();
            assert!(refusal.contains(expected), "{format}: {refusal}");
        }
    }

    #[test]
    fn usual_formats_are_accepted() {
        for format in ["%a, %d %b %Y %T%.3f %:z", "%D %I:%M %p", "%Y%m%d 100%%d", "%s%.f", "%FT%TZ"]
        {
            assert_eq!(parse_format(format).as_deref(), Ok(format));
        }
    }
}
