//! Consensus: the peer network, the proposer, reads, membership, seals and the transfer of checkpoints.
//!
//! Uses the engine only to apply groups. Does not depend on the services.

pub mod abstention;
pub mod advance;
mod applier;
mod channels;
pub mod checkpointer;
pub mod compactor;
mod election_pause;
mod engine_summary;
pub mod feature_level;
pub mod fetcher;
pub mod history;
pub mod installer;
pub mod intake;
pub mod member;
pub mod membership;
pub mod network;
pub mod new_epoch;
pub mod offers;
mod pacing;
pub mod prefetcher;
pub mod proposer;
mod raft_log;
pub mod reads;
mod rebuilder;
pub mod repairer;
pub mod restored;
mod role_changes;
pub mod sealer;
pub mod sends;
pub mod snapshot;
pub mod state_machine;
pub mod wire;

pub use intake::Intake;
pub use member::Member;
pub use reckon_log::types::PeerNode;
use reckon_log::types::TypeConfig;

/// openraft, instantiated for Reckon.
pub type RaftCore = openraft::Raft<TypeConfig, state_machine::StateMachine>;
