//! An application's definition of a state. Its type is erased, so that the rest of a decision is compiled once.

use std::any::{Any, type_name};
use std::fmt;
use std::marker::PhantomData;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::BoxError;
use super::limits::ATTEMPTS_DEFAULT;
use crate::client::event_data;
use crate::v1;

/// How the events of a stream become a state `S`. Its functions can run several times for one decision, so they should
/// have no side effects.
#[derive(Debug)]
#[must_use]
pub struct Fold<S> {
    pub(super) erased: ErasedFold,
    state: PhantomData<fn(S) -> S>,
}

impl<S: Send + Sync + 'static> Fold<S> {
    /// `initial` creates the state of a new or deleted stream, and `evolve` applies an event to it.
    pub fn new(
        initial: impl Fn() -> S + Send + Sync + 'static,
        evolve: impl Fn(&mut S, &v1::Event) -> Result<(), BoxError> + Send + Sync + 'static,
    ) -> Self {
        let erased = ErasedFold {
            initial: Box::new(move || Box::new(initial())),
            evolve: Box::new(move |state, event| {
                evolve(state.downcast_mut().expect(SAME_TYPE), event)
            }),
            codec: None,
            snapshot_every: None,
            upcast: false,
            accept_unconverted: false,
            allowed: Allowed::default(),
            attempts: ATTEMPTS_DEFAULT,
        };
        Self { erased, state: PhantomData }
    }

    /// Begins with the latest snapshot of this version, at least 1. Raise it when `S`, `initial` or `evolve` changes.
    ///
    /// A state is saved only if its JSON restores an equal one, so `==` must compare all that a decision depends on.
    pub fn snapshots(self, version: u32) -> Self
    where
        S: PartialEq + Serialize + DeserializeOwned,
    {
        self.snapshots_with(
            version,
            |state| Ok(event_data::encode(state)?),
            |data| Ok(serde_json::from_slice(data)?),
        )
    }

    /// Like [`Self::snapshots`], with the application's own conversions. Also raise the version when they change.
    pub fn snapshots_with(
        mut self,
        version: u32,
        encode: impl Fn(&S) -> Result<Vec<u8>, BoxError> + Send + Sync + 'static,
        decode: impl Fn(&[u8]) -> Result<S, BoxError> + Send + Sync + 'static,
    ) -> Self
    where
        S: PartialEq,
    {
        self.erased.codec = Some(StateCodec {
            version,
            name: format!("rust {}", type_name::<S>()),
            encode: Box::new(move |state| encode(state.downcast_ref().expect(SAME_TYPE))),
            decode: Box::new(move |data| Ok(Box::new(decode(data)?))),
            are_equal: |one, other| one.downcast_ref::<S>() == other.downcast_ref::<S>(),
        });
        self
    }

    /// Saves a snapshot after folding this many events; 0: never. Needs [`Self::snapshots`]. A failed save is a warning.
    pub fn snapshot_every(mut self, events: u64) -> Self {
        self.erased.snapshot_every = (events > 0).then_some(events);
        self
    }

    /// Converts each event to the current schema version of its type. A failed upcast is an error.
    pub fn upcast(mut self, upcast: bool) -> Self {
        self.erased.upcast = upcast;
        self
    }

    /// Also folds events that do not reach the current version, and saves no snapshot of them. Needs [`Self::upcast`].
    pub fn accept_unconverted(mut self, accept: bool) -> Self {
        self.erased.accept_unconverted = accept;
        self
    }

    /// Folds although events are removed.
    pub fn allow_removed(mut self, allow: bool) -> Self {
        self.erased.allowed.removed = allow;
        self
    }

    /// Also folds events whose data is erased.
    pub fn allow_erased(mut self, allow: bool) -> Self {
        self.erased.allowed.erased = allow;
        self
    }

    /// A decision fails after this many conflicts. Default: 10.
    pub fn attempts(mut self, attempts: u32) -> Self {
        self.erased.attempts = attempts;
        self
    }
}

pub(super) const SAME_TYPE: &str = "a fold has one type of state";

pub(super) type AnyState = dyn Any + Send + Sync;
type Evolve = dyn Fn(&mut AnyState, &v1::Event) -> Result<(), BoxError> + Send + Sync;
type Encode = dyn Fn(&AnyState) -> Result<Vec<u8>, BoxError> + Send + Sync;
type Decode = dyn Fn(&[u8]) -> Result<Box<AnyState>, BoxError> + Send + Sync;

pub(super) struct ErasedFold {
    pub initial: Box<dyn Fn() -> Box<AnyState> + Send + Sync>,
    pub evolve: Box<Evolve>,
    /// `None`: snapshots are not used.
    pub codec: Option<StateCodec>,
    pub snapshot_every: Option<u64>,
    pub upcast: bool,
    pub accept_unconverted: bool,
    pub allowed: Allowed,
    pub attempts: u32,
}

/// Converts between a state and the data of its snapshot.
pub(super) struct StateCodec {
    pub version: u32,
    /// The language and the type of the state.
    pub name: String,
    pub encode: Box<Encode>,
    pub decode: Box<Decode>,
    pub are_equal: fn(&AnyState, &AnyState) -> bool,
}

/// The events that a fold may lack.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Allowed {
    pub removed: bool,
    pub erased: bool,
}

impl fmt::Debug for ErasedFold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ErasedFold").finish_non_exhaustive()
    }
}
