//! Settings of object stores in environment variables.

use std::ffi::OsString;
use std::str::FromStr;

use reckon_api::text;

/// Applies the variables whose names begin with `prefix`. Their values often come from files. Object stores refuse a key
/// that ends with a line break, so white space around a value is removed.
pub(super) fn apply<B, K: FromStr>(
    builder: B,
    variables: &[(OsString, OsString)],
    prefix: &str,
    set: impl Fn(B, K, String) -> B,
) -> B {
    variables.iter().fold(builder, |builder, (name, value)| {
        let name = name.to_str().filter(|name| name.starts_with(prefix));
        let key = name.and_then(|name| name.to_ascii_lowercase().parse().ok());
        match (key, value.to_str()) {
            (Some(key), Some(value)) => set(builder, key, text::trimmed(value).to_owned()),
            _ => builder,
        }
    })
}

#[cfg(test)]
mod tests {
    use object_store::aws::AmazonS3ConfigKey;

    use super::*;

    #[test]
    fn keys_from_files_have_no_line_break() {
        let variables = [
            ("AWS_SECRET_ACCESS_KEY", "\u{feff}secret\r\n"),
            ("AWS_UNKNOWN", "a"),
            ("REGION", "b"),
        ];
        let variables =
            variables.map(|(name, value)| (OsString::from(name), OsString::from(value)));
        let set = |mut found: Vec<_>, key: AmazonS3ConfigKey, value: String| {
            found.push((key, value));
            found
        };
        let found = apply(Vec::new(), &variables, "AWS_", set);
        assert_eq!(found, [(AmazonS3ConfigKey::SecretAccessKey, "secret".to_owned())]);
    }
}
