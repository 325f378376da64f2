//! Checks the variables from which `object_store` builds URLs. It panics when it signs a request to an invalid one.

use std::ffi::OsString;

use reckon_api::text;
use url::Url;

const URLS: [&str; 6] = [
    "AWS_ENDPOINT",
    "AWS_ENDPOINT_URL",
    "AWS_ENDPOINT_URL_S3",
    "AZURE_ENDPOINT",
    "AZURE_STORAGE_ENDPOINT",
    "GOOGLE_BASE_URL",
];
const PARTS_OF_HOSTS: [&str; 3] =
    ["AWS_REGION", "AWS_DEFAULT_REGION", "AZURE_STORAGE_ACCOUNT_NAME"];

/// Checks the variables that begin with `prefix`. The error names the variable, and shows no password of a URL.
pub fn check(variables: &[(OsString, OsString)], prefix: &str) -> Result<(), String> {
    let texts = variables.iter().filter_map(|(name, value)| name.to_str().zip(value.to_str()));
    for (name, value) in texts.filter(|(name, _)| name.starts_with(prefix)) {
        let value = text::trimmed(value);
        let rule = if URLS.contains(&name) && !is_url(value) {
            "be a URL that begins with https:// or http://"
        } else if PARTS_OF_HOSTS.contains(&name) && !is_url(&format!("https://a{value}.b")) {
            "have only the characters of a host name"
        } else {
            continue;
        };
        let shown = value.rsplit('@').next().and_then(|rest| rest.split('?').next());
        return Err(format!("{name} is {:?}, but must {rule}", shown.unwrap_or_default()));
    }
    Ok(())
}

fn is_url(text: &str) -> bool {
    let is_http = |uri: http::Uri| matches!(uri.scheme_str(), Some("http" | "https"));
    Url::parse(text).is_ok() && text.parse().is_ok_and(is_http)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_address_is_refused_by_name() {
        for (name, value, shown) in [
            ("AWS_ENDPOINT", "minio:9000", Some("minio:9000")),
            ("AWS_ENDPOINT", "", Some("")),
            ("AWS_ENDPOINT_URL", "user:secret@minio?sig=1", Some("minio")),
            ("AWS_ENDPOINT_URL_S3", "http://minio:99999", Some("http://minio:99999")),
            ("AWS_REGION", "eu west", Some("eu west")),
            ("AWS_ENDPOINT", "http://[::1]:9000/s3\n", None),
            ("AWS_REGION", "eu_central-1", None),
            ("AZURE_ENDPOINT", "unused", None),
        ] {
            let refused = check(&[(name.into(), value.into())], "AWS_").err();
            let found = refused.as_ref().and_then(|message| message.split(", but").next());
            assert_eq!(found, shown.map(|shown| format!("{name} is {shown:?}")).as_deref());
        }
    }
}
