//! A compiled definition of a subscription.

use std::sync::Arc;

use prost::Message as _;
use reckon_api::v1;
use reckon_engine::engine::{RecordedEvent, SubscriptionState};
use reckon_engine::filter::key::KeyExpression;
use reckon_engine::filter::selector::{Selector, SelectorError};
use reckon_engine::filter::{FilterError, check_constants};

use crate::dispatch::Key;
use crate::source::Start;

/// The definition of a subscription with its compiled expressions.
#[derive(Debug)]
pub struct Definition {
    /// The definition, with every default filled in.
    pub message: v1::SubscriptionDefinition,
    pub selector: Arc<Selector>,
    key: Option<KeyExpression>,
}

/// Why a definition cannot be compiled.
#[derive(Debug, thiserror::Error)]
pub enum DefinitionError {
    #[error("the subscription definition cannot be decoded: {0}")]
    Decode(#[from] prost::DecodeError),
    #[error(transparent)]
    Selector(#[from] SelectorError),
    /// The error is in the key expression.
    #[error(transparent)]
    Key(FilterError),
}

impl Definition {
    /// Compiles a definition in which every default is filled in. Parsing expressions takes long: do not call this on a
    /// thread that drives requests.
    pub fn compile(message: v1::SubscriptionDefinition) -> Result<Self, DefinitionError> {
        let selector =
            Selector::compile(&message.r#type, message.selector.as_ref(), message.partition, None)?;
        let key = match message.key_expression.as_str() {
            "" => None,
            text => Some(KeyExpression::compile(text).map_err(DefinitionError::Key)?),
        };
        Ok(Self { message, selector: Arc::new(selector), key })
    }

    /// Refuses a constant that cannot be evaluated. Subscriptions that earlier releases have stored may have one.
    pub fn check_new(&self) -> Result<(), DefinitionError> {
        Selector::check_constants(self.message.selector.as_ref())?;
        check_constants("key_expression", &self.message.key_expression)
            .map_err(DefinitionError::Key)
    }

    /// Decodes and compiles the definition of a subscription in the replicated state.
    pub fn of(state: &SubscriptionState) -> Result<Self, DefinitionError> {
        Self::compile(v1::SubscriptionDefinition::decode(state.definition.clone())?)
    }

    /// Where to start reading if the subscription has no checkpoint.
    pub fn start(&self, state: &SubscriptionState) -> Start {
        use v1::start_from::Kind;
        match self.message.start_from.and_then(|start| start.kind) {
            None | Some(Kind::Beginning(_)) => Start::Beginning,
            // The id of a subscription is the end of the store at its creation.
            Some(Kind::End(_)) => Start::Position(state.id),
            Some(Kind::Position(position)) => Start::Position(position),
            Some(Kind::TimeUs(time_us)) => Start::Time(time_us),
            Some(Kind::Version(version)) => Start::Version(version),
        }
    }

    /// The key of an event. Events with the same key are delivered in order.
    pub fn key(&self, event: &RecordedEvent) -> Key {
        match &self.key {
            None => event.stream_id().into(),
            Some(expression) => expression.key(event).into(),
        }
    }
}
