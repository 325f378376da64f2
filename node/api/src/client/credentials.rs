//! How a client checks a store, and how it proves its own identity.

use http::HeaderValue;

use super::token::Token;
use crate::connect::tls::Tls;

/// The TLS settings and the token of a client. The default is plain text without a token.
///
/// ```no_run
/// use reckon_api::client::{Client, Credentials, Options, Token};
/// use reckon_api::connect::tls::Tls;
///
/// # fn connect() -> Result<Client, Box<dyn std::error::Error>> {
/// let credentials = Credentials::default()
///     .with_tls(Tls::from_file("/var/run/reckon/ca.crt")?)
///     .with_token(Token::file("/var/run/reckon/token")?);
/// let client = Client::with_credentials(Options::new(["orders.shop.svc:7430"]), credentials)?;
/// # Ok(client)
/// # }
/// ```
#[derive(Debug, Clone, Default)]
pub struct Credentials {
    pub(super) tls: Option<Tls>,
    pub(super) token: Option<Token>,
    pub(super) gateway_store: Option<HeaderValue>,
}

impl Credentials {
    /// Uses TLS for all connections.
    #[must_use]
    pub fn with_tls(mut self, tls: Tls) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Sends a token with every call. A token is never sent in plain text: without [`Credentials::with_tls`], the
    /// client uses [`Tls::system`].
    #[must_use]
    pub fn with_token(mut self, token: Token) -> Self {
        self.tls.get_or_insert_with(Tls::system);
        self.token = Some(token);
        self
    }

    /// Selects a store, if the endpoints are those of a gateway. A gateway needs TLS, as a token does.
    #[must_use]
    pub fn with_gateway_store(mut self, name: HeaderValue) -> Self {
        self.tls.get_or_insert_with(Tls::system);
        self.gateway_store = Some(name);
        self
    }

    /// The settings of TLS. `None`: plain text.
    pub const fn tls(&self) -> Option<&Tls> {
        self.tls.as_ref()
    }

    /// The store that calls to a gateway select.
    pub const fn gateway_store(&self) -> Option<&HeaderValue> {
        self.gateway_store.as_ref()
    }

    /// The token, if there is one.
    pub const fn token(&self) -> Option<&Token> {
        self.token.as_ref()
    }

    /// Whether connections use TLS.
    pub const fn uses_tls(&self) -> bool {
        self.tls.is_some()
    }
}
