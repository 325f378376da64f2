//! The endpoints of AWS. `object_store` knows only those below `amazonaws.com`.

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use url::Url;

const USUAL_DOMAIN: &str = "amazonaws.com";

/// The URL of a service of AWS, in the partition of the region.
pub fn aws_endpoint(service: &str, region: &str) -> String {
    format!("https://{service}.{region}.{}", domain(region))
}

/// Sets the endpoints of another partition, unless a variable or the URL names them.
pub(super) fn set_endpoints(mut builder: AmazonS3Builder, url: &Url) -> AmazonS3Builder {
    let region = builder.get_config_value(&AmazonS3ConfigKey::Region).unwrap_or_default();
    if domain(&region) == USUAL_DOMAIN || url.scheme() == "https" {
        return builder;
    }
    let hosted = builder.get_config_value(&AmazonS3ConfigKey::VirtualHostedStyleRequest);
    let s3 = match hosted.unwrap_or_default().to_ascii_lowercase().as_str() {
        "1" | "true" | "on" | "yes" | "y" => format!("{}.s3", url.authority()),
        _ => "s3".to_owned(),
    };
    for (key, service) in
        [(AmazonS3ConfigKey::Endpoint, s3.as_str()), (AmazonS3ConfigKey::StsEndpoint, "sts")]
    {
        if builder.get_config_value(&key).is_none() {
            builder = builder.with_config(key, aws_endpoint(service, &region));
        }
    }
    builder
}

/// The domain of a region's partition.
fn domain(region: &str) -> &'static str {
    match region.split('-').collect::<Vec<_>>()[..] {
        ["cn", ..] => "amazonaws.com.cn",
        ["eusc", ..] => "amazonaws.eu",
        ["eu", "isoe", ..] => "cloud.adc-e.uk",
        ["us", "iso", ..] => "c2s.ic.gov",
        ["us", "isob", ..] => "sc2s.sgov.gov",
        ["us", "isof", ..] => "csp.hci.ic.gov",
        _ => USUAL_DOMAIN,
    }
}
