//! The token of a client, and its renewal.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::HeaderValue;
use tokio::time::Instant;

/// How long a token from a file is used before the file is read again.
const FILE_INTERVAL: Duration = Duration::from_secs(1);

/// How long the previous token is used after a failed renewal, before the next attempt.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The first byte of a capability token in its binary form.
const BINARY_FORM: u8 = 1;

/// A bearer token: a capability token, or a token of a service account or of an OIDC provider. Cheap to clone: clones
/// share their renewals.
#[derive(Clone)]
pub struct Token {
    kind: Kind,
}

/// Why there is no token. The message never contains a token.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The text cannot be sent in a header.
    #[error("a token must be one word of printable ASCII characters")]
    Invalid,
    /// The file or the source of the token failed.
    #[error("{message}")]
    Source {
        /// Describes the problem.
        message: String,
    },
}

#[derive(Clone)]
enum Kind {
    Fixed(HeaderValue),
    Renewing(Arc<Renewing>),
}

type Fetch = BoxFuture<'static, Result<HeaderValue, TokenError>>;

struct Renewing {
    source: Box<dyn Fn() -> Fetch + Send + Sync>,
    interval: Duration,
    cached: Mutex<Option<Cached>>,
    /// Locked during a renewal, so that concurrent calls cause only one.
    renewal: tokio::sync::Mutex<()>,
}

struct Cached {
    header: HeaderValue,
    since: Instant,
    usable_for: Duration,
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Token").finish_non_exhaustive()
    }
}

impl Token {
    /// A token that never changes. White space around it is ignored.
    pub fn fixed(token: &str) -> Result<Self, TokenError> {
        Ok(Self { kind: Kind::Fixed(bearer(token)?) })
    }

    /// The token in a file. The file is read now, and again before a call if the last read is a second ago.
    pub fn file(path: impl Into<PathBuf>) -> Result<Self, TokenError> {
        let path: PathBuf = path.into();
        read(&path)?;
        Ok(Self::from_source(FILE_INTERVAL, move || std::future::ready(read(&path)).boxed()))
    }

    /// Tokens from `source`. The client calls it before the first call, when the token is older than `interval`, and
    /// after a node has refused the token as expired. It must answer within the timeout of one attempt. If it fails,
    /// the client uses the previous token until that expires.
    pub fn renewing<S, F, E>(interval: Duration, source: S) -> Self
    where
        S: Fn() -> F + Send + Sync + 'static,
        F: Future<Output = Result<String, E>> + Send + 'static,
        E: fmt::Display + 'static,
    {
        Self::from_source(interval, move || {
            let fetching = source().map(|fetched| match fetched {
                Ok(token) => bearer(&token),
                Err(error) => Err(TokenError::Source { message: error.to_string() }),
            });
            fetching.boxed()
        })
    }

    /// Returns the value of the header `authorization`, unless a renewal is due.
    pub(super) fn current_header(&self) -> Option<HeaderValue> {
        match &self.kind {
            Kind::Fixed(header) => Some(header.clone()),
            Kind::Renewing(renewing) => renewing.current_header(),
        }
    }

    /// Returns the value of the header `authorization`, after a renewal if one is due.
    pub async fn header(&self) -> Result<HeaderValue, TokenError> {
        if let Some(header) = self.current_header() {
            return Ok(header);
        }
        match &self.kind {
            Kind::Fixed(header) => Ok(header.clone()),
            Kind::Renewing(renewing) => renewing.renew().await,
        }
    }

    /// Makes the next call renew the token. Returns false if the token is fixed.
    pub(super) fn discard(&self) -> bool {
        let Kind::Renewing(renewing) = &self.kind else { return false };
        *renewing.cached() = None;
        true
    }

    fn from_source(interval: Duration, source: impl Fn() -> Fetch + Send + Sync + 'static) -> Self {
        let renewing = Renewing {
            source: Box::new(source),
            interval,
            cached: Mutex::new(None),
            renewal: tokio::sync::Mutex::new(()),
        };
        Self { kind: Kind::Renewing(Arc::new(renewing)) }
    }
}

impl Renewing {
    fn current_header(&self) -> Option<HeaderValue> {
        let cached = self.cached();
        let usable = cached.as_ref().filter(|cached| cached.since.elapsed() < cached.usable_for);
        usable.map(|cached| cached.header.clone())
    }

    async fn renew(&self) -> Result<HeaderValue, TokenError> {
        let _renewal = self.renewal.lock().await;
        if let Some(header) = self.current_header() {
            return Ok(header);
        }
        let fetched = (self.source)().await;
        let mut cached = self.cached();
        let (header, usable_for) = match (fetched, cached.take()) {
            (Ok(header), _) => (header, self.interval),
            (Err(error), Some(previous)) => {
                tracing::warn!(%error, "the token was not renewed; the previous one stays in use");
                (previous.header, RETRY_INTERVAL)
            }
            (Err(error), None) => return Err(error),
        };
        *cached = Some(Cached { header: header.clone(), since: Instant::now(), usable_for });
        Ok(header)
    }

    fn cached(&self) -> MutexGuard<'_, Option<Cached>> {
        // The value is replaced whole, so it is consistent also after a panic.
        self.cached.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn bearer(token: &str) -> Result<HeaderValue, TokenError> {
    let token = crate::text::trimmed(token);
    if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(TokenError::Invalid);
    }
    let mut header =
        HeaderValue::try_from(format!("Bearer {token}")).map_err(|_| TokenError::Invalid)?;
    header.set_sensitive(true);
    Ok(header)
}

fn read(path: &Path) -> Result<HeaderValue, TokenError> {
    let unusable = |problem: &dyn fmt::Display| TokenError::Source {
        message: format!("the token file {} cannot be used: {problem}", path.display()),
    };
    let bytes = crate::text::read_file(path).map_err(|error| unusable(&error))?;
    if bytes.first() == Some(&BINARY_FORM) {
        return Err(unusable(&"it has the binary form; create the token without --binary"));
    }
    let text = crate::text::read(bytes.as_slice()).map_err(|error| unusable(&error))?;
    if text.contains("-----BEGIN ") {
        return Err(unusable(&"it has a key or a certificate, not a token"));
    }
    if crate::text::trimmed(&text).is_empty() {
        return Err(unusable(&"it is empty"));
    }
    bearer(&text).map_err(|error| unusable(&error))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    /// A source that returns `t0`, `t1` and so on, and fails after `count` tokens.
    fn numbered(interval: Duration, count: u32) -> Token {
        let next = AtomicU32::new(0);
        Token::renewing(interval, move || {
            let number = next.fetch_add(1, Ordering::Relaxed);
            async move {
                tokio::task::yield_now().await;
                if number < count { Ok(format!("t{number}")) } else { Err("no more tokens") }
            }
        })
    }

    #[tokio::test]
    async fn concurrent_calls_share_one_renewal() {
        let token = numbered(Duration::MAX, 9);
        for header in futures::future::join_all((0..3).map(|_| token.header())).await {
            assert_eq!(header.unwrap(), "Bearer t0");
        }
    }

    #[tokio::test]
    async fn failed_renewal_keeps_token_until_it_expires() {
        let token = numbered(Duration::ZERO, 2);
        for expected in ["Bearer t0", "Bearer t1", "Bearer t1"] {
            assert_eq!(token.header().await.unwrap(), expected);
        }
        assert!(token.discard());
        assert_eq!(token.header().await.unwrap_err().to_string(), "no more tokens");
    }

    #[test]
    fn unusable_file_is_refused_with_its_cause() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (bytes, cause) in [
            (&b"\x01\0\x01a\xff"[..], "--binary"),
            (b"-----BEGIN PRIVATE KEY-----", "a key"),
            (b"\n", "empty"),
        ] {
            std::fs::write(&file, bytes).unwrap();
            let error = Token::file(file.path()).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }

    #[test]
    fn token_is_absent_from_debug_and_errors() {
        let token = Token::fixed("planted\n").unwrap();
        let invalid = Token::fixed("planted twice").unwrap_err();
        let shown = format!("{token:?} {:?} {invalid} {invalid:?}", token.current_header());
        assert!(!shown.contains("planted"), "{shown}");
    }
}
