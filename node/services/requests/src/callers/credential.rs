//! The credential of a call, before it is checked.

use std::borrow::Cow;
use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use reckon_net::security::Peer;
use reckon_security::password::{CERTIFICATE_USER, PasswordHash, TOKEN_USER};
use tonic::metadata::MetadataMap;

const TEXT_HEADER: &str = "authorization";
const BINARY_HEADER: &str = "reckon-token-bin";
const BEARER: &[u8] = b"bearer ";
const BASIC: &[u8] = b"basic ";

pub(super) enum Credential<'a> {
    Missing,
    Member,
    Operator,
    /// The names in a client certificate.
    Certificate(Cow<'a, [String]>),
    /// The text or binary form of a token.
    Token(Cow<'a, [u8]>),
    /// `None`: the password was not generated, so it is wrong for every user.
    Password {
        user: String,
        hash: Option<PasswordHash>,
    },
}

impl<'a> Credential<'a> {
    /// A malformed header counts as a token, so that the call is refused and does not get other rights.
    pub fn of(metadata: &'a MetadataMap, peer: Option<&'a Peer>) -> Self {
        if let Some(header) = metadata.get(TEXT_HEADER) {
            let value = header.as_encoded_bytes();
            let Some(encoded) = without_scheme(value, BASIC) else {
                let token = without_scheme(value, BEARER).unwrap_or(value);
                return Self::Token(Cow::Borrowed(token.trim_ascii()));
            };
            // Only some clients send a password without TLS, and only in some of their calls.
            if !matches!(peer, None | Some(Peer::Plain))
                && let Some(credential) = Self::of_basic(encoded)
            {
                return credential;
            }
        }
        if let Some(header) = metadata.get_bin(BINARY_HEADER) {
            return Self::Token(Cow::Owned(Vec::from(header.to_bytes().unwrap_or_default())));
        }
        match peer {
            None | Some(Peer::Plain | Peer::Anonymous | Peer::Refused(..)) => Self::Missing,
            Some(Peer::Member) => Self::Member,
            Some(Peer::Operator) => Self::Operator,
            Some(Peer::Client { names }) => Self::Certificate(Cow::Borrowed(names.as_slice())),
        }
    }

    /// `None`: the header refers to the certificate.
    fn of_basic(encoded: &[u8]) -> Option<Self> {
        let decoded = STANDARD.decode(encoded.trim_ascii()).unwrap_or_default();
        let mut parts = decoded.splitn(2, |byte| *byte == b':');
        let user = String::from_utf8_lossy(parts.next().unwrap_or_default());
        let password = parts.next().unwrap_or_default();
        match &*user {
            CERTIFICATE_USER => None,
            TOKEN_USER => Some(Self::Token(Cow::Owned(password.to_vec()))),
            _ => Some(Self::Password { user: user.into_owned(), hash: PasswordHash::of(password) }),
        }
    }
}

fn without_scheme<'a>(value: &'a [u8], scheme: &[u8]) -> Option<&'a [u8]> {
    let (start, rest) = value.split_at_checked(scheme.len())?;
    start.eq_ignore_ascii_case(scheme).then_some(rest)
}

impl fmt::Debug for Credential<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Missing => "Missing",
            Self::Member => "Member",
            Self::Operator => "Operator",
            Self::Certificate(_) => "Certificate",
            Self::Token(_) => "Token",
            Self::Password { .. } => "Password",
        })
    }
}
