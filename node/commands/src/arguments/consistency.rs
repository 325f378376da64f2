//! How recent an answer must be, as options of the command line.

use reckon_api::v1::{self, consistency::Kind};

/// How recent the answer must be. By default it includes everything that was acknowledged before the request.
#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub struct ConsistencyArgs {
    /// Accept the answer of any node, even if it is behind the leader.
    #[arg(long, conflicts_with = "at_least")]
    pub stale: bool,
    /// Accept the answer of any node that has applied this position, for example that of your last append.
    #[arg(long, value_name = "POSITION")]
    at_least: Option<u64>,
}

impl ConsistencyArgs {
    /// Converts it to the protocol's message.
    pub fn to_message(self) -> Option<v1::Consistency> {
        let kind = match (self.stale, self.at_least) {
            (true, _) => Kind::Stale(true),
            (false, Some(position)) => Kind::AtLeastPosition(position),
            (false, None) => return None,
        };
        Some(v1::Consistency { kind: Some(kind) })
    }
}
