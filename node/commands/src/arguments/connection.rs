//! Selects the store: options come before variables, and those before a saved context.

use std::time::Duration;

use http::HeaderValue;
use reckon_api::Client;
use reckon_api::client::{Options, OptionsError, endpoint_uri};

use crate::arguments::credentials::CredentialArgs;
use crate::arguments::endpoint::with_port;
use crate::arguments::time::duration;
use crate::contexts::{Context, Contexts};
use crate::failure::Failure;
use crate::output::words;

const HOST_DEFAULT: &str = "127.0.0.1";
const CONTEXT_VARIABLE: &str = "RECKON_CONTEXT";

/// The address of the store, and how long to retry.
#[derive(Debug, clap::Args)]
pub struct Connection {
    /// The address of a node, or of a Service of the store. Can be repeated. Default: that of the context, or
    /// 127.0.0.1. The default port is 7430.
    #[arg(
        long = "endpoint",
        short = 'e',
        global = true,
        value_name = "HOST[:PORT]",
        env = "RECKON_ENDPOINTS",
        value_delimiter = ','
    )]
    endpoints: Vec<String>,

    /// The saved context to use. Default: the one in `RECKON_CONTEXT`, or without an endpoint the current one.
    #[arg(long, global = true, value_name = "NAME")]
    context: Option<String>,

    /// The store to use, if the endpoint is a gateway. Implies TLS.
    #[arg(long, global = true, value_name = "NAME", env = "RECKON_GATEWAY_STORE")]
    gateway_store: Option<HeaderValue>,

    /// How long to retry before the command fails, such as 500ms, 10s or 1m. Default: 10s.
    #[arg(long, global = true, value_name = "TIME", env = "RECKON_TIMEOUT", value_parser = duration)]
    timeout: Option<Duration>,

    #[command(flatten)]
    pub credentials: CredentialArgs,
}

impl Connection {
    /// `follow_health`: the command keeps running, so it should learn the other members.
    pub fn client(&self, follow_health: bool) -> Result<Client, Failure> {
        let options = Options {
            deadline: self.timeout.unwrap_or(Options::DEADLINE_DEFAULT),
            follow_health,
            ..Options::new(self.endpoints())
        };
        let mut credentials = self.credentials.load(None)?;
        if let Some(name) = &self.gateway_store {
            credentials = credentials.with_gateway_store(name.clone());
        }
        // Commands print what remains before they fail for missing events.
        Ok(Client::with_credentials(options, credentials)?.accept_incomplete())
    }

    pub fn endpoints(&self) -> Vec<String> {
        if self.endpoints.is_empty() {
            return vec![with_port(HOST_DEFAULT)];
        }
        self.endpoints.iter().map(|endpoint| with_port(endpoint)).collect()
    }

    pub fn has_endpoints(&self) -> bool {
        !self.endpoints.is_empty()
    }

    /// The context that the option or the variable names.
    pub fn named_context(&self) -> Option<String> {
        let variable = std::env::var_os(CONTEXT_VARIABLE).filter(|name| !name.is_empty());
        self.context.clone().or_else(|| Some(variable?.to_string_lossy().into_owned()))
    }

    /// Names the store in a question or a status line.
    pub fn describe(&self) -> String {
        let name = self.gateway_store().map_or_default(|name| format!(" `{name}`"));
        let context = self.context.as_ref().map(|name| format!(" (context `{name}`)"));
        format!("the store{name} at {}{}", self.endpoints().join(", "), context.unwrap_or_default())
    }

    /// Takes the values that no option or variable has set from the context, unless an endpoint is not one of its own.
    pub fn apply_context(&mut self) -> Result<(), Failure> {
        let named = self.named_context();
        // A script that names its endpoint does not depend on the file.
        if named.is_none() && self.has_endpoints() {
            return Ok(());
        }
        let contexts = Contexts::read_to_connect()?;
        let Some(name) = named.or_else(|| contexts.current.clone()) else { return Ok(()) };
        let context = contexts.get(&name)?;
        let is_own = |given: &&String| {
            context.endpoints.iter().any(|own| with_port(own) == with_port(given))
        };
        match self.endpoints.iter().find(|given| !is_own(given)) {
            Some(foreign) if self.context.is_some() => Err(Failure::Usage {
                message: format!("`{foreign}` is not an endpoint of the context `{name}`"),
                hint: Some("leave out --context, or both --endpoint and RECKON_ENDPOINTS"),
            }),
            Some(_) => Ok(()),
            None => {
                self.fill_from(context)
                    .map_err(|error| Failure::usage(format!("the context `{name}`: {error}")))?;
                self.context = Some(name);
                Ok(())
            }
        }
    }

    /// The options as a context. Fails if a client could not use them.
    pub fn to_context(&self) -> Result<Context, Failure> {
        self.client(false)?;
        let timeout_ms = self.timeout.map(|it| it.as_millis().try_into().unwrap_or(u64::MAX));
        let credentials = &self.credentials;
        let mut context = Context {
            endpoints: self.endpoints(),
            gateway_store: self.gateway_store(),
            timeout: timeout_ms.and_then(words::duration),
            tls: credentials.needs_tls(),
            server_name: credentials.server_name.clone(),
            ca_file: credentials.ca_file.clone(),
            certificate_file: credentials.certificate_file.clone(),
            key_file: credentials.key_file.clone(),
            token_file: credentials.token_file.clone(),
        };
        for path in context.paths() {
            // Links stay links: a rotation of credentials can replace their targets.
            *path = std::path::absolute(&*path)
                .map_err(|source| Failure::Input { name: path.display().to_string(), source })?;
        }
        Ok(context)
    }

    fn gateway_store(&self) -> Option<String> {
        Some(String::from_utf8_lossy(self.gateway_store.as_ref()?.as_bytes()).into_owned())
    }

    fn fill_from(&mut self, context: Context) -> Result<(), String> {
        if context.endpoints.is_empty() {
            return Err(OptionsError::NoEndpoint.to_string());
        }
        for endpoint in &context.endpoints {
            endpoint_uri(&with_port(endpoint)).map_err(|error| error.to_string())?;
        }
        if !self.has_endpoints() {
            self.endpoints.clone_from(&context.endpoints);
        }
        if let Some(text) = &context.timeout {
            let timeout = duration(text).map_err(|error| format!("timeout `{text}`: {error}"))?;
            self.timeout.get_or_insert(timeout);
        }
        if let Some(text) = &context.gateway_store {
            let name = text.parse().map_err(|error| format!("gateway_store {text:?}: {error}"))?;
            self.gateway_store.get_or_insert(name);
        }
        let own = &mut self.credentials;
        own.tls |= context.tls;
        own.ca_file = own.ca_file.take().or(context.ca_file);
        own.server_name = own.server_name.take().or(context.server_name);
        // A token or certificate of the caller replaces both of the context.
        if !own.has_identity() {
            own.token_file = context.token_file;
            own.certificate_file = context.certificate_file;
            own.key_file = own.key_file.take().or(context.key_file);
        }
        Ok(())
    }
}
