//! The headers and names on which clients, nodes, gateways and sidecars agree.

/// The header with which a call to a gateway selects its store.
pub const STORE_HEADER: &str = "reckon-store";

/// The header of calls that a gateway or sidecar has passed on. Their answers name no leader, because the client must
/// not connect to it.
pub const PROXY_HEADER: &str = "reckon-proxy";

/// The header of a `ReadAll` or `Follow` that continues a broken call. Its value is a position: deletions from there on
/// count as `overtaken` too.
pub const RESUMED_HEADER: &str = "reckon-resumed";

/// The header of a `Count` or `Any` that accepts a part of the answer. Its value is `first`, and for later parts the
/// `next_position` of the first.
pub const PARTS_HEADER: &str = "reckon-parts";
/// The value of [`PARTS_HEADER`] in the first call.
pub const FIRST_PART: &str = "first";

/// The name in `grpc.health.v1` that only a ready leader serves.
pub const LEADER_SERVICE: &str = "leader";

/// The port on which clients of the KurrentDB protocol expect a store.
pub const KURRENTDB_PORT: u16 = 2113;

/// The call with which such a client asks for the addresses of a store.
pub const GOSSIP_PATH: &str = "/event_store.client.gossip.Gossip/Read";

/// The header in which a gateway or sidecar passes the `:authority` of a call to [`GOSSIP_PATH`].
pub const AUTHORITY_HEADER: &str = "reckon-authority";
