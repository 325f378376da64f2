//! The resource `Subscription`: which events of a store to deliver, how, and where to.
//!
//! Numbers have the same meaning and limits as in `node/proto/reckon/v1/subscription.proto`. All defaults are in the
//! schema.

mod postgres;
mod selector;
mod sink;
mod spec;
mod status;

pub use postgres::{ConfigMapKeyRef, Postgres};
pub use selector::{EventPattern, EventPayload, PayloadCondition, PayloadOperator, Selector, Tags};
pub use sink::{HeaderFrom, SecretKeyRef, ServiceRef, Sink, SinkMode, UrlScheme};
pub use spec::{
    DeletionPolicy, Partition, RetryBackoff, SUBSCRIPTION_NAME_LENGTH_MAX, StartFrom, StoreRef,
    Strategy, Subscription, SubscriptionSpec,
};
pub use status::{SubscriptionCheckpoint, SubscriptionMode, SubscriptionStatus};
