//! `reckon gateway`: serves the stores of a file on one address.

use std::path::PathBuf;

use reckon_gateway::{GatewayOptions, follow_file};
use tracing::Level;

use crate::failure::Failure;
use crate::output::{Output, logging};
use crate::process::termination_signal;

/// Serve several stores on one address with TLS.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
A call selects its store by the header reckon-store, or by its host. It passes with its own token: the
gateway has no rights. On Kubernetes, the chart runs the gateway.

The list of stores:
  stores:
    - name: orders
      endpoints: [store-1:7430, store-2:7430, store-3:7430]
      caFile: orders/ca.crt
      audience: reckon://shop/orders

Examples:
  reckon gateway --stores stores.yaml --serve-certificate gateway.pem --domain example.com")]
pub struct Gateway {
    /// The list of stores, as YAML or JSON. The file may be replaced at any time.
    #[arg(long, value_name = "FILE")]
    stores: PathBuf,
    #[command(flatten)]
    options: GatewayOptions,
    /// The log level: error, warn, info or debug. In a release, trace shows the same as debug.
    #[arg(long, value_name = "LEVEL", env = "RECKON_LOG_LEVEL", default_value = "info")]
    log_level: Level,
}

impl Gateway {
    pub async fn run(self, output: &Output) -> Result<(), Failure> {
        let stop = termination_signal()?;
        logging::init(output.is_json(), self.log_level);
        let directory =
            follow_file(self.stores).map_err(|error| Failure::usage(error.to_string()))?;
        let served = reckon_gateway::Gateway::run(self.options, directory, stop).await;
        served.map_err(|error| Failure::usage(error.to_string()))
    }
}
