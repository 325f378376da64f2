//! `reckon console`: serves the web console on loopback.

use std::io;
use std::net::Ipv4Addr;

use reckon_api::Client;
use serde_json::json;
use tokio::net::TcpListener;

use crate::failure::Failure;
use crate::output::Output;
use crate::process::termination_signal;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
The console listens on 127.0.0.1 only. Each user of this machine can use it with your credentials.

Examples:
  reckon console
  reckon console --port 0 --write")]
pub struct Console {
    /// The port to listen on. With 0, any free port is used.
    #[arg(long, default_value_t = 7433)]
    port: u16,
    /// Permit changes, such as the replay of parked events.
    #[arg(long)]
    write: bool,
}

impl Console {
    pub async fn run(self, client: Client, output: &mut Output) -> Result<(), Failure> {
        let Self { port, write } = self;
        let cannot = |error: io::Error| Failure::Usage {
            message: format!("cannot listen on 127.0.0.1:{port}: {error}"),
            hint: Some("set another port with --port; 0 is any free port"),
        };
        let stop = termination_signal()?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(cannot)?;
        let url = format!("http://{}/", listener.local_addr().map_err(cannot)?);
        if output.is_json() {
            output.json(&json!({ "url": url, "write": write }))?;
        } else {
            let mode = if write { "writable" } else { "read-only" };
            output.line(&format!("serving the {mode} console until interrupted: {url}"))?;
        }
        output.flush()?;
        let router = reckon_console::router(client, reckon_console::Options { write });
        // A graceful shutdown would wait for the open connections of browsers.
        tokio::select! {
            ended = axum::serve(listener, router).into_future() => ended.map_err(Failure::Runtime),
            () = stop => Ok(()),
        }
    }
}
