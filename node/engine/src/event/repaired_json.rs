//! Converts JSON that a strict parser refuses into JSON that it accepts. Events are stored as they were appended, and
//! one invalid value must not hide all other values from filters.

/// The maximum nesting that the strict parser accepts.
const NESTING_MAX: usize = 127;
const BYTE_ORDER_MARK: char = '\u{feff}';
const REPLACEMENT: &[u8] = b"\\ufffd";

/// Replaces the values that a strict parser refuses; `None` if the bytes do not begin like JSON.
///
/// | found | replaced by |
/// |---|---|
/// | half of a surrogate pair, bytes that are not UTF-8 | U+FFFD |
/// | a control character in a string | its escape |
/// | a number beyond the range of doubles | the largest or smallest double |
/// | `NaN`, `Infinity` | `null` |
/// | an array or object within 127 others | `null` |
/// | a byte order mark | nothing |
pub fn repaired_json(bytes: &[u8]) -> Option<Vec<u8>> {
    let text = String::from_utf8_lossy(bytes);
    let text = text.trim_start_matches(BYTE_ORDER_MARK);
    let begins = text.trim_start().bytes().next()?;
    if !matches!(begins, b'{' | b'[' | b'"' | b'-' | b'0'..=b'9') {
        return None;
    }
    let mut repair = Repair { text: text.as_bytes(), at: 0, depth: 0, repaired: Vec::new() };
    repair.repaired.reserve(text.len());
    while repair.step() {}
    Some(repair.repaired)
}

struct Repair<'a> {
    text: &'a [u8],
    at: usize,
    depth: usize,
    repaired: Vec<u8>,
}

impl Repair<'_> {
    /// Processes one token, or one character between tokens. Returns false at the end.
    fn step(&mut self) -> bool {
        let Some(&byte) = self.text.get(self.at) else { return false };
        match byte {
            b'"' => self.string(),
            b'{' | b'[' => {
                if self.depth == NESTING_MAX {
                    self.write(b"null");
                }
                self.depth += 1;
                self.copy(1);
            }
            b'}' | b']' => {
                self.copy(1);
                self.depth = self.depth.saturating_sub(1);
            }
            b'-' | b'0'..=b'9' => self.number(),
            b'N' | b'I' => self.not_finite(),
            _ => self.copy(1),
        }
        true
    }

    fn string(&mut self) {
        self.copy(1);
        while let Some(&byte) = self.text.get(self.at) {
            match byte {
                b'"' => return self.copy(1),
                b'\\' => self.escape(),
                0..0x20 => {
                    let escape = format!("\\u{byte:04x}");
                    self.write(escape.as_bytes());
                    self.at += 1;
                }
                _ => self.copy(1),
            }
        }
    }

    fn escape(&mut self) {
        let half = |at: usize| {
            let escape = self.text.get(at..at + 6).filter(|escape| escape.starts_with(b"\\u"))?;
            u16::from_str_radix(std::str::from_utf8(&escape[2..]).ok()?, 16).ok()
        };
        match half(self.at) {
            Some(0xd800..0xdc00) if matches!(half(self.at + 6), Some(0xdc00..0xe000)) => {
                self.copy(12);
            }
            Some(0xd800..0xe000) => {
                self.write(REPLACEMENT);
                self.at += 6;
            }
            _ => self.copy(2),
        }
    }

    fn number(&mut self) {
        let is_part = |byte: &u8| matches!(byte, b'-' | b'+' | b'.' | b'e' | b'E' | b'0'..=b'9');
        let rest = &self.text[self.at..];
        let length = rest.iter().position(|byte| !is_part(byte)).unwrap_or(rest.len());
        let number = std::str::from_utf8(&rest[..length]).ok().and_then(|text| text.parse().ok());
        match number {
            Some(number) if f64::is_infinite(number) => {
                self.write(format!("{:e}", f64::MAX.copysign(number)).as_bytes());
                self.at += length;
            }
            _ if rest.starts_with(b"-Infinity") => {
                self.at += 1;
                self.not_finite();
            }
            _ => self.copy(length),
        }
    }

    fn not_finite(&mut self) {
        for name in [&b"NaN"[..], b"Infinity"] {
            if self.text[self.at..].starts_with(name) {
                self.write(b"null");
                self.at += name.len();
                return;
            }
        }
        self.copy(1);
    }

    fn copy(&mut self, length: usize) {
        let end = self.text.len().min(self.at + length);
        let text = self.text;
        self.write(&text[self.at..end]);
        self.at = end;
    }

    /// Writes nothing while the nesting is too deep.
    fn write(&mut self, bytes: &[u8]) {
        if self.depth <= NESTING_MAX {
            self.repaired.extend_from_slice(bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value;

    use super::*;

    fn repaired(text: &str) -> Value {
        let repaired = repaired_json(text.as_bytes()).expect("something like JSON");
        let read = serde_json::from_slice(&repaired);
        read.unwrap_or_else(|error| panic!("{error}: {}", String::from_utf8_lossy(&repaired)))
    }

    #[test]
    fn each_kind_of_refused_value_is_replaced() {
        let text = concat!(
            "\u{feff}{\"half\": \"a\\ud83d\", \"whole\": \"\\ud83d\\ude00\", \"line\": \"a\nb\", ",
            "\"large\": [1e400, -1e400], \"none\": [NaN, Infinity, -Infinity], \"NaN\": \"NaN\", \"n\": -1.5e3}",
        );
        let expected = serde_json::json!({
            "half": "a\u{fffd}", "whole": "\u{1f600}", "line": "a\nb",
            "large": [f64::MAX, f64::MIN], "none": [null, null, null], "NaN": "NaN", "n": -1500.0,
        });
        assert_eq!(repaired(text), expected);
        for other in ["", "plain text", "\u{1}\u{2}"] {
            assert_eq!(repaired_json(other.as_bytes()), None, "{other:?}");
        }
    }

    #[test]
    fn values_nested_too_deep_are_omitted() {
        for depth in [NESTING_MAX, NESTING_MAX + 1, 10_000] {
            let text = format!("{}\"]\"{}", "[".repeat(depth), "]".repeat(depth));
            let is_read = serde_json::from_str::<Value>(&text).is_ok();
            assert_eq!(is_read, depth == NESTING_MAX);
            let beside = repaired(&format!("{{\"deep\": {text}, \"total\": 200}}"));
            assert_eq!(beside["total"], 200, "{depth}");
        }
    }

    /// JSON as other programs write it: some of the values are refused by the strict parser.
    fn value() -> impl Strategy<Value = String> {
        let odd = prop::sample::select(vec![
            "1",
            "-0.5",
            "1e400",
            "-1E+999",
            "NaN",
            "-Infinity",
            "null",
            "\"\\udc00\\ud800\"",
            "\"\t\"",
            "\"\\\\ud800\"",
            "\"[{\"",
            "\"\\\"\"",
            "[]",
            "{}",
        ]);
        odd.prop_map(str::to_owned).prop_recursive(6, 64, 6, |inner| {
            let key = prop::sample::select(vec!["a", "a", "b\\ud800", "\\u0063"]);
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..6)
                    .prop_map(|values| format!("[{}]", values.join(", "))),
                prop::collection::vec((key, inner), 0..6).prop_map(|fields| {
                    let fields = fields.iter().map(|(key, value)| format!("\"{key}\":{value}"));
                    format!("{{{}}}", fields.collect::<Vec<_>>().join(",\r\n"))
                }),
            ]
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 512, failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn invalid_value_does_not_hide_its_neighbour(before in value(), after in value()) {
            let text = format!("{{\"before\": {before}, \"total\": 200, \"after\": {after}}}");
            prop_assert_eq!(&repaired(&text)["total"], &Value::from(200));
        }
    }
}
