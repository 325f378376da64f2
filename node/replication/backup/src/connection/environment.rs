//! Settings of object stores in environment variables.

use std::ffi::OsString;
use std::str::FromStr;

use reckon_api::text;

use crate::repository::Repository;

/// With this prefix, a variable applies only to the location in [`RESTORE_URL`].
const RESTORE_PREFIX: &str = "RESTORE_";
const RESTORE_URL: &str = "RESTORE_URL";

/// The variables for a location. The source of a restore may belong to another account than the backups, so its own
/// variables replace those of the same name. An empty one removes it.
pub(super) fn of_location(
    url: &str,
    mut all: Vec<(OsString, OsString)>,
) -> Vec<(OsString, OsString)> {
    let source = all.iter().find(|(name, _)| name == RESTORE_URL).and_then(|(_, it)| it.to_str());
    if !source.is_some_and(|source| Repository::is_same_location(source, url)) {
        return all;
    }
    let own = all.iter().filter_map(|(name, value)| {
        Some((OsString::from(name.to_str()?.strip_prefix(RESTORE_PREFIX)?), value.clone()))
    });
    let own: Vec<_> = own.collect();
    all.retain(|(name, _)| own.iter().all(|(replaced, _)| replaced != name));
    all.extend(own.into_iter().filter(|(_, value)| !value.is_empty()));
    all
}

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
    fn source_of_restore_has_its_own_variables() {
        let all = [
            ("RESTORE_URL", "s3://old/shop/"),
            ("RESTORE_AWS_ACCESS_KEY_ID", "old"),
            ("RESTORE_AWS_ENDPOINT", ""),
            ("AWS_ACCESS_KEY_ID", "new"),
            ("AWS_ENDPOINT", "http://minio"),
            ("AWS_REGION", "eu"),
        ];
        let values = |url| {
            let all = all.map(|(name, value)| (name.into(), value.into())).into();
            let set = |mut found: Vec<_>, _: AmazonS3ConfigKey, value: String| {
                found.push(value);
                found
            };
            apply(Vec::new(), &of_location(url, all), "AWS_", set)
        };
        assert_eq!(values("s3://old/shop"), ["eu", "old"]);
        assert_eq!(values("s3://old/other"), ["new", "http://minio", "eu"]);
    }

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
