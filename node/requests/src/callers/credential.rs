//! The credential of a call, before it is checked.

use std::borrow::Cow;
use std::fmt;

use reckon_net::security::Peer;
use tonic::metadata::MetadataMap;

const TEXT_HEADER: &str = "authorization";
const BINARY_HEADER: &str = "reckon-token-bin";
const SCHEME: &[u8] = b"bearer ";

pub(super) enum Credential<'a> {
    Missing,
    Member,
    Operator,
    /// The names in a client certificate.
    Certificate(Cow<'a, [String]>),
    /// The text or binary form of a token.
    Token(Cow<'a, [u8]>),
}

impl<'a> Credential<'a> {
    /// A malformed header counts as a token, so that the call is refused and does not get other rights.
    pub fn of(metadata: &'a MetadataMap, peer: Option<&'a Peer>) -> Self {
        if let Some(header) = metadata.get(TEXT_HEADER) {
            let value = header.as_encoded_bytes();
            let token = match value.split_at_checked(SCHEME.len()) {
                Some((scheme, token)) if scheme.eq_ignore_ascii_case(SCHEME) => token,
                _ => value,
            };
            return Self::Token(Cow::Borrowed(token.trim_ascii()));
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
}

impl fmt::Debug for Credential<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Missing => "Missing",
            Self::Member => "Member",
            Self::Operator => "Operator",
            Self::Certificate(_) => "Certificate",
            Self::Token(_) => "Token",
        })
    }
}
