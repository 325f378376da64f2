//! `reckon console`: serves the web console on loopback.

use std::io;
use std::net::Ipv4Addr;

use reckon_api::Client;
use reckon_console::Login;
use ring::rand::SystemRandom;
use serde_json::json;
use tokio::net::TcpListener;

use crate::failure::Failure;
use crate::invocation;
use crate::output::Output;
use crate::process::termination_signal;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
The console listens on 127.0.0.1 only. With credentials, it needs the token in the printed address.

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
        let address = listener.local_addr().map_err(cannot)?;
        let mut url = format!("http://{address}/");
        let lends_access = lends_access(&client);
        let mut router = reckon_console::router(client, reckon_console::Options { write });
        if lends_access {
            let login = Login::new(&create_token(), address.port());
            url = format!("{url}?{}", login.query());
            router = login.protect(router);
        }
        if output.is_json() {
            output.json(&json!({ "url": url, "write": write }))?;
        } else {
            let mode = if write { "writable" } else { "read-only" };
            output.line(&format!("serving the {mode} console until interrupted: {url}"))?;
        }
        output.flush()?;
        // A graceful shutdown would wait for the open connections of browsers.
        tokio::select! {
            ended = axum::serve(listener, router).into_future() => ended.map_err(Failure::Runtime),
            () = stop => Ok(()),
        }
    }
}

/// Whether the client can do more than another user of this machine. The plugin has a tunnel.
fn lends_access(client: &Client) -> bool {
    let credentials = client.credentials();
    credentials.uses_tls() || credentials.token().is_some() || invocation::runs_as_plugin()
}

fn create_token() -> String {
    let random = ring::rand::generate::<[u8; 16]>(&SystemRandom::new());
    let bytes = random.expect("the system has random numbers").expose();
    format!("{:032x}", u128::from_le_bytes(bytes))
}
