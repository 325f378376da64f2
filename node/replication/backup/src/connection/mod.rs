//! Connects to object stores. Variables of the environment take precedence over the defaults here.

mod addresses;
pub mod aws;
mod checksums;
mod environment;
mod external_account;
mod hedging;
pub mod loopback;
mod timeouts;

use std::ffi::OsString;
use std::sync::Arc;

use object_store::aws::{AmazonS3Builder, Checksum};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::client::{HttpClient, HttpConnector};
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::{ClientConfigKey, ClientOptions, ObjectStore, ObjectStoreScheme, RetryConfig};
use reckon_base::limits;
use url::Url;

use crate::error::{BackupError, full_message};
use checksums::ConfirmingClient;
use external_account::ExternalAccount;
use hedging::HedgingClient;
use timeouts::TimedConnector;

type Variables = [(OsString, OsString)];

/// What a connection is used for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    General,
    /// For increments, their key pages, and probes. The names of these determine their contents, so writes may be repeated.
    Increments,
    /// The same on S3, with a signed CRC-64 of the contents instead of their SHA-256.
    IncrementsWithChecksums,
}

impl HttpConnector for Purpose {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let mut client =
            HttpClient::new(HedgingClient::new(TimedConnector, options, *self != Self::General)?);
        if *self == Self::IncrementsWithChecksums {
            client = HttpClient::new(ConfirmingClient(client));
        }
        Ok(client)
    }
}

pub fn connect(
    scheme: &ObjectStoreScheme,
    url: &Url,
    purpose: Purpose,
) -> Result<Arc<dyn ObjectStore>, BackupError> {
    reckon_api::connect::tls::install_provider();
    let variables = environment::of_location(url.as_str(), std::env::vars_os().collect());
    let check = |prefix| {
        let what = "the environment of the node is invalid".to_owned();
        addresses::check(&variables, prefix).map_err(|why| BackupError::Repository { what, why })
    };
    let built = match scheme {
        ObjectStoreScheme::AmazonS3 => {
            check("AWS_")?;
            let mut builder = configure_s3(url, &variables).with_http_connector(purpose);
            if purpose == Purpose::IncrementsWithChecksums {
                builder = builder
                    .with_unsigned_payload(true)
                    .with_checksum_algorithm(Checksum::CRC64NVME)
                    // The caller repeats a failed write without checksums.
                    .with_retry(RetryConfig { max_retries: 1, ..retries() });
            }
            builder.build().map(|store| Arc::new(store) as _)
        }
        ObjectStoreScheme::GoogleCloudStorage => {
            check("GOOGLE_")?;
            configure_google(url, &variables)
                .and_then(|builder| builder.with_http_connector(purpose).build())
                .map(|store| Arc::new(store) as _)
        }
        ObjectStoreScheme::MicrosoftAzure => {
            check("AZURE_")?;
            configure_azure(url, &variables)
                .with_http_connector(purpose)
                .build()
                .map(|store| Arc::new(store) as _)
        }
        _ => {
            let known = "it must begin with file://, s3://, gs:// or az://, \
                 or with https:// and the host of one of these clouds";
            return Err(BackupError::Url(known.to_owned()));
        }
    };
    let unusable = "it cannot be used with the variables in the environment of the node";
    built.map_err(|error| BackupError::Url(format!("{unusable}: {}", full_message(&error))))
}

/// Whether a location may support [`Purpose::IncrementsWithChecksums`], and the environment leaves that choice.
pub fn may_use_checksums(scheme: &ObjectStoreScheme) -> bool {
    let is_unset = |name| std::env::var_os(name).is_none();
    *scheme == ObjectStoreScheme::AmazonS3
        && is_unset("AWS_UNSIGNED_PAYLOAD")
        && is_unset("AWS_CHECKSUM_ALGORITHM")
}

fn configure_s3(url: &Url, variables: &Variables) -> AmazonS3Builder {
    // Objects are deleted one at a time, and some servers lack `DeleteObjects`.
    let builder = AmazonS3Builder::new().with_disable_bulk_delete(true);
    let builder = environment::apply(builder, variables, "AWS_", AmazonS3Builder::with_config);
    aws::set_endpoints(builder, url)
        .with_url(url.as_str())
        .with_client_options(client_options(variables, "AWS_"))
        .with_retry(retries())
}

fn configure_google(
    url: &Url,
    variables: &Variables,
) -> object_store::Result<GoogleCloudStorageBuilder> {
    // Batches belong to Google's JSON API, which no other call needs, and which some servers and proxies lack.
    let builder = GoogleCloudStorageBuilder::new().with_disable_bulk_delete(true);
    let set = GoogleCloudStorageBuilder::with_config;
    let builder = environment::apply(builder, variables, "SERVICE_ACCOUNT", set);
    let mut builder = environment::apply(builder, variables, "GOOGLE_", set);
    let options = client_options(variables, "GOOGLE_");
    if let Some(account) = ExternalAccount::find(&builder, &options)? {
        builder = builder.with_credentials(Arc::new(account));
    }
    Ok(builder.with_url(url.as_str()).with_client_options(options).with_retry(retries()))
}

fn configure_azure(url: &Url, variables: &Variables) -> MicrosoftAzureBuilder {
    let set = MicrosoftAzureBuilder::with_config;
    let builder =
        environment::apply(MicrosoftAzureBuilder::new(), variables, "IDENTITY_ENDPOINT", set);
    environment::apply(builder, variables, "AZURE_", set)
        .with_url(url.as_str())
        .with_client_options(client_options(variables, "AZURE_"))
        .with_retry(retries())
}

fn client_options(variables: &Variables, prefix: &str) -> ClientOptions {
    let set = |options: ClientOptions, name: String, value| match name[prefix.len()..].parse() {
        Ok(key) => options.with_config(key, value),
        Err(_) => options,
    };
    environment::apply(ClientOptions::new().with_timeout_disabled(), variables, prefix, set)
        // The crate's own resolver uses the system's, which a static binary does not have.
        .with_config(ClientConfigKey::RandomizeAddresses, "false")
}

fn retries() -> RetryConfig {
    RetryConfig {
        max_retries: limits::BACKUP_CALL_RETRIES_MAX,
        retry_timeout: limits::BACKUP_CALL_TIMEOUT,
        ..RetryConfig::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(variables: &str, setting: &str, expected: Option<&str>) {
        let pairs = variables.split(' ').filter_map(|pair| pair.split_once('='));
        let pairs: Vec<_> = pairs.map(|(name, value)| (name.into(), value.into())).collect();
        let builder = configure_s3(&"s3://b/p".parse().unwrap(), &pairs);
        let found = builder.get_config_value(&setting.parse().unwrap());
        assert_eq!(found.as_deref(), expected, "{setting} with {variables}");
    }

    #[test]
    fn region_selects_endpoints_of_its_partition() {
        let china = "AWS_REGION=cn-north-1";
        check(china, "endpoint", Some("https://s3.cn-north-1.amazonaws.com.cn"));
        check(china, "aws_endpoint_url_sts", Some("https://sts.cn-north-1.amazonaws.com.cn"));
        let hosted = "AWS_DEFAULT_REGION=eusc-de-east-1 AWS_VIRTUAL_HOSTED_STYLE_REQUEST=True";
        check(hosted, "endpoint", Some("https://b.s3.eusc-de-east-1.amazonaws.eu"));
        check("AWS_REGION=us-gov-west-1", "endpoint", None);
    }

    #[test]
    fn variables_take_precedence_over_defaults() {
        let own = "AWS_REGION=cn-north-1 AWS_ENDPOINT=https://a AWS_ENDPOINT_URL_STS=https://b";
        check(own, "endpoint", Some("https://a"));
        check(own, "aws_endpoint_url_sts", Some("https://b"));
        check("AWS_DISABLE_BULK_DELETE=false", "aws_disable_bulk_delete", Some("false"));
        check("AWS_TIMEOUT=5m", "timeout", Some("5m"));
        check("", "timeout", None);
    }

    #[test]
    fn google_deletes_in_batches_only_on_request() {
        let is_disabled = |variables: &Variables| {
            let builder = configure_google(&"gs://b/p".parse().unwrap(), variables).unwrap();
            builder.get_config_value(&"disable_bulk_delete".parse().unwrap()).unwrap()
        };
        assert_eq!(is_disabled(&[]), "true");
        assert_eq!(is_disabled(&[("GOOGLE_DISABLE_BULK_DELETE".into(), "false".into())]), "false");
    }
}
