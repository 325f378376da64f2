//! `reckon token key`, `create` and `delegate`. They need no store.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use reckon_security::capability::{self, Draft, Key};
use reckon_security::right::{Actions, Rights, Scope};
use reckon_security::{jwt, policy};
use serde_json::{Map, Value, json};

use super::{MICROSECONDS_PER_SECOND, read_file, read_token};
use crate::arguments::time::{MOMENT, Moment, duration};
use crate::failure::Failure;
use crate::output::Output;

/// Create a key that signs capability tokens, and print its public name.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon token key root.key
  reckon token key root.key --show")]
pub struct NewKey {
    /// The file for the private key. An existing file is never replaced.
    file: PathBuf,

    /// Print the public name of an existing key.
    #[arg(long)]
    show: bool,
}

/// Sign a capability token with a key that has a grant.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon token create --signing-key root.key --for reckon://shop/orders \\
    --can stream/read --on 'stream/orders-*' > app.token")]
pub struct Create {
    /// The store, such as `reckon://shop/orders`.
    #[arg(long = "for", value_name = "STORE", value_parser = parse_store)]
    for_store: String,

    #[command(flatten)]
    content: Content,
}

/// Sign a token with all or a part of the rights that another token gives to your key.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon token delegate team.proof --signing-key team.key > job.token
  reckon token delegate team.proof --signing-key team.key \\
    --can stream/read --on stream/orders-1 > job.token")]
pub struct Delegate {
    /// The file of a token that was signed with --to for your key, or `-` for standard input.
    proof: PathBuf,

    #[command(flatten)]
    content: Content,
}

#[derive(Debug, clap::Args)]
struct Content {
    /// The file of the private key.
    #[arg(long, value_name = "FILE")]
    signing_key: PathBuf,

    /// An action such as `stream/read`, `stream/*` or `*`. Can be repeated.
    #[arg(long, value_name = "ACTION", value_delimiter = ',', requires = "on")]
    can: Vec<Actions>,

    /// A resource such as `stream/orders-*`, `subscription/billing`, `store` or `*`. Can be repeated.
    #[arg(long, value_name = "RESOURCE", requires = "can")]
    on: Vec<Scope>,

    /// Sign a proof for this key to delegate, instead of a token for calls.
    #[arg(long, value_name = "DID")]
    to: Option<String>,

    /// The time from now until the token expires: 15m by default, at most 24h.
    #[arg(long, value_name = "TIME", value_parser = duration)]
    lifetime: Option<Duration>,

    /// The start of the validity, if it is not now.
    #[arg(long, value_name = MOMENT)]
    not_before: Option<Moment>,

    /// A JSON object that the token carries. The store ignores it.
    #[arg(long, value_name = "JSON")]
    facts: Option<String>,

    /// Print the binary form.
    #[arg(long)]
    binary: bool,
}

impl NewKey {
    pub fn run(&self, output: &mut Output) -> Result<(), Failure> {
        let key = if self.show {
            read_key(&self.file)?
        } else {
            let name = self.file.display().to_string();
            create_key(&self.file).map_err(|source| Failure::Input { name, source })?
        };
        if output.is_json() {
            return output.json(&json!({"did": key.did()}));
        }
        output.line(key.did())
    }
}

impl Create {
    pub fn run(&self, output: &mut Output) -> Result<(), Failure> {
        if self.content.can.is_empty() {
            return Err(Failure::usage("a token needs --can and --on"));
        }
        let draft = self.content.draft(&self.for_store)?;
        let key = read_key(&self.content.signing_key)?;
        self.content.print(&capability::create(&key, &draft)?, output)
    }
}

impl Delegate {
    pub fn run(&self, output: &mut Output) -> Result<(), Failure> {
        let proof = read_token(&self.proof)?;
        let last = capability::inspect(&proof)?.pop().expect("a chain has a link");
        let mut draft = self.content.draft(&last.store)?;
        if self.content.can.is_empty() {
            draft.grants = last.grants;
        }
        let key = read_key(&self.content.signing_key)?;
        self.content.print(&capability::delegate(&key, &proof, &draft)?, output)
    }
}

impl Content {
    fn draft(&self, store: &str) -> Result<Draft, Failure> {
        if let Some(unused) = self.can.iter().find(|can| Rights::new(&[**can], &self.on).is_empty())
        {
            return Err(Failure::usage(format!("--can {unused} applies to no resource of --on")));
        }
        let now = u64::try_from(jiff::Timestamp::now().as_second()).unwrap_or(0);
        let mut draft =
            Draft { to: self.to.clone(), ..Draft::new(store, &self.can, &self.on, now) };
        if let Some(lifetime) = self.lifetime {
            draft.expires_at = now.saturating_add(lifetime.as_secs());
        }
        if let Some(Moment(start_us)) = self.not_before {
            draft.not_before = start_us / MICROSECONDS_PER_SECOND;
        }
        if draft.not_before >= draft.expires_at {
            return Err(Failure::usage(
                "the token would expire before it is valid: raise --lifetime",
            ));
        }
        if let Some(facts) = &self.facts {
            draft.facts = serde_json::from_str::<Map<String, Value>>(facts)
                .map_err(|_| Failure::usage("--facts must be a JSON object"))?;
        }
        Ok(draft)
    }

    fn print(&self, token: &str, output: &mut Output) -> Result<(), Failure> {
        if self.binary {
            return output.bytes(&capability::to_binary(token)?);
        }
        if output.is_json() {
            let link = jwt::peek(token)?.link;
            let expiry_us = link.expires_at * MICROSECONDS_PER_SECOND;
            return output.json(&json!({"token": token, "id": link.id, "expiry_us": expiry_us}));
        }
        output.line(token)
    }
}

fn parse_store(text: &str) -> Result<String, policy::PolicyError> {
    policy::check_store(text).map(|()| text.to_owned())
}

fn read_key(path: &Path) -> Result<Key, Failure> {
    let pem = reckon_api::text::unmarked(&read_file(path)?);
    Key::from_pem(&String::from_utf8_lossy(&pem))
        .map_err(|error| Failure::usage(format!("`{}`: {error}", path.display())))
}

fn create_key(path: &Path) -> io::Result<Key> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let key = Key::generate();
    options.open(path)?.write_all(key.to_pem().as_bytes())?;
    Ok(key)
}
