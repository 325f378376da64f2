//! `reckon security`: certificates and security folders for a store without Kubernetes.

mod folder;
mod passwords;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use clap::Subcommand;
use folder::{Folder, LIFETIME_SECONDS_DEFAULT};
use reckon_security::authority::Validity;
use serde_json::json;

use crate::arguments::time::duration;
use crate::failure::Failure;
use crate::output::{self, Output};

/// Certificates are valid from this time before their creation, because clocks differ.
const BACKDATING_SECONDS: u64 = 3600;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon security init secrets --audience reckon://shop/orders --node store-1
  reckon security renew secrets")]
pub struct Security {
    /// How long new certificates of nodes and clients are valid, at most as long as the CA. Default: 365d; for `renew`,
    /// no longer than the certificates of the nodes were.
    #[arg(long, global = true, value_name = "TIME", value_parser = duration)]
    valid_for: Option<Duration>,

    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Create a CA, a policy, a security folder for each node, and a client certificate with all rights.
    #[command(after_help = "\
Examples:
  reckon security init secrets --audience reckon://shop/orders --node store-1,store-2,store-3")]
    Init {
        /// The folder to create. If it exists, it must be empty.
        folder: PathBuf,
        /// The name of the store in tokens, as `reckon://NAMESPACE/NAME`.
        #[arg(long, value_name = "URI")]
        audience: String,
        /// The host in the advertised addresses of a node. Can be repeated.
        #[arg(long = "node", value_name = "HOST", value_delimiter = ',', required = true)]
        nodes: Vec<String>,
        /// Another name in the certificates of all nodes, such as that of a load balancer. Can be repeated.
        #[arg(long = "alias", value_name = "HOST")]
        aliases: Vec<String>,
    },
    /// Create a client certificate. It has no rights until the policy has a grant for its name.
    #[command(after_help = "\
Examples:
  reckon security issue secrets checkout --valid-for 90d")]
    Issue {
        /// The folder that `init` has created.
        folder: PathBuf,
        /// The name of the client, in the form of a DNS name.
        client: String,
    },
    /// Create a password for a client of KurrentDB. It has no rights until the policy has a grant for its user.
    ///
    /// The password is written to passwords/USER, and its hash to the folder of each node.
    #[command(after_help = "\
Examples:
  reckon security password secrets checkout")]
    Password {
        /// The folder that `init` has created.
        folder: PathBuf,
        /// The name of the user: lower-case letters, digits and hyphens.
        user: String,
        /// Keep the current password valid, as passwords/USER.previous. To end it, delete that file and run `renew`.
        #[arg(long)]
        keep_previous: bool,
    },
    /// Check the policy, copy it into the folder of each node, and renew the certificates of nodes and clients.
    ///
    /// A client certificate that was issued for a shorter time than the new ones keeps its expiry.
    #[command(after_help = "\
Examples:
  reckon security renew secrets --alias orders.example.com")]
    Renew {
        /// The folder that `init` has created.
        folder: PathBuf,
        /// A name to add to the certificates of all nodes. Can be repeated.
        #[arg(long = "alias", value_name = "HOST")]
        aliases: Vec<String>,
    },
}

impl Security {
    pub fn run(self, output: &mut Output) -> Result<(), Failure> {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let validity = Validity {
            not_before: now.saturating_sub(BACKDATING_SECONDS),
            not_after: now.saturating_add(
                self.valid_for.map_or(LIFETIME_SECONDS_DEFAULT, |time| time.as_secs()),
            ),
        };
        let folder = match self.action {
            Action::Init { folder, audience, nodes, aliases } => {
                Folder::create(folder, &audience, &nodes, validity)?.issue_nodes(&aliases)?
            }
            Action::Issue { folder, client } => {
                Folder::open(folder, validity)?.issue_client(&client)?
            }
            Action::Password { folder, user, keep_previous } => {
                let folder =
                    Folder::open(folder, validity)?.create_password(&user, keep_previous)?;
                let files = folder.write()?;
                output.notices(folder.doubts())?;
                if output.is_json() {
                    return output.json(&json!({ "files": files }));
                }
                return files.iter().try_for_each(|file| output.line(&format!("wrote {file}")));
            }
            Action::Renew { folder, aliases } => {
                let folder = Folder::open(folder, validity)?;
                let folder = if self.valid_for.is_some() { folder } else { folder.keep_lifetime() };
                folder.issue_nodes(&aliases)?.renew_clients()?
            }
        };
        let files = folder.write()?;
        output.notices(folder.doubts())?;
        let end = |validity: Validity| output::time(validity.not_after.saturating_mul(1_000_000));
        let expiry = end(folder.validity());
        let kept: BTreeMap<_, _> = folder.kept.iter().map(|(name, it)| (name, end(*it))).collect();
        if output.is_json() {
            output.json(&json!({ "files": files, "expiry": expiry, "kept_expiries": kept }))?;
        } else {
            for file in &files {
                output.line(&format!("wrote {file}"))?;
            }
            output.line(&format!("the certificates are valid until {expiry}"))?;
        }
        kept.iter().try_for_each(|(name, expiry)| {
            output.notice(&format!(
                "the certificate of {name} has a shorter lifetime, and keeps its expiry {expiry}; `reckon security issue` replaces it"
            ))
        })
    }
}
