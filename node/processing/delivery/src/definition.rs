//! A compiled definition of a subscription.

use std::sync::Arc;

use prost::Message as _;
use reckon_api::v1;
use reckon_engine::engine::{PageWork, ReadError, RecordedEvent, StateReader, SubscriptionState};
use reckon_engine::filter::key::KeyExpression;
use reckon_engine::filter::selector::{Selector, SelectorError, SelectorKind};
use reckon_engine::filter::{FilterError, check_constants};

use crate::dispatch::Offered;
use crate::group::GroupSettings;
use crate::source::{Source, Start};

/// The first events of a page with their keys.
#[derive(Debug)]
pub struct Offers {
    pub offers: Vec<Offered<RecordedEvent>>,
    /// The position of the first event that is left out.
    pub rest_from: Option<u64>,
}

/// The definition of a subscription with its compiled expressions.
#[derive(Debug)]
pub struct Definition {
    /// The definition, with every default filled in.
    pub message: v1::SubscriptionDefinition,
    pub selector: Arc<Selector>,
    pub group: Option<GroupSettings>,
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
        Self::compile_with_id(message, None)
    }

    fn compile_with_id(
        message: v1::SubscriptionDefinition,
        id: Option<u64>,
    ) -> Result<Self, DefinitionError> {
        let mut selector =
            Selector::compile(&message.r#type, message.selector.as_ref(), message.partition, None)?;
        let group = GroupSettings::of(&message);
        if let Some(id) = id.filter(|_| group.is_some_and(|group| group.system_events))
            && selector.kind() == SelectorKind::All
        {
            selector = selector.including_events_of_group(id);
        }
        let key = match message.key_expression.as_str() {
            "" => None,
            text => Some(KeyExpression::compile(text).map_err(DefinitionError::Key)?),
        };
        Ok(Self { message, selector: Arc::new(selector), group, key })
    }

    /// Refuses a constant that cannot be evaluated. Subscriptions that earlier releases have stored may have one.
    pub fn check_new(&self) -> Result<(), DefinitionError> {
        Selector::check_constants(self.message.selector.as_ref())?;
        check_constants("key_expression", &self.message.key_expression)
            .map_err(DefinitionError::Key)
    }

    /// Decodes and compiles the definition of a subscription in the replicated state.
    pub fn of(state: &SubscriptionState) -> Result<Self, DefinitionError> {
        Self::compile_with_id(
            v1::SubscriptionDefinition::decode(state.definition.clone())?,
            Some(state.id),
        )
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

    /// Whether [`Self::to_offer`] may read files.
    pub fn reads_for_keys(&self) -> bool {
        self.group.is_some_and(GroupSettings::reads_targets)
    }

    /// Whether the keys of events may contain their data.
    pub fn has_keys_from_data(&self) -> bool {
        self.key.as_ref().is_some_and(KeyExpression::reads_data)
    }

    /// A new event with its key. Events with the same key are delivered in order.
    pub fn to_offer(
        &self,
        event: RecordedEvent,
        reader: &StateReader,
        work: &mut PageWork,
    ) -> Result<Offered<RecordedEvent>, ReadError> {
        let key = match (self.group, &self.key) {
            (Some(group), _) if group.strategy.is_pinned() => group.key(&event, reader)?,
            (_, None) => event.stream_id().into(),
            (_, Some(expression)) => expression.key(&event, work).into(),
        };
        Ok(Offered {
            position: event.position,
            key,
            weight: event.bytes(),
            event,
            failures: 0,
            replayed: false,
        })
    }

    /// Like [`Self::to_offer`], for the event at a position; `None` if it is gone. May read files.
    pub fn offer_at(
        &self,
        position: u64,
        reader: &StateReader,
    ) -> Result<Option<Offered<RecordedEvent>>, ReadError> {
        let event = Source::event_at(reader, position)?;
        event.map(|event| self.to_offer(event, reader, &mut PageWork::default())).transpose()
    }

    /// Like [`Self::to_offer`], for the first events of a page, until their keys have spent the work of a page.
    pub fn to_offers(
        &self,
        events: Vec<RecordedEvent>,
        reader: &StateReader,
    ) -> Result<Offers, ReadError> {
        let mut offers = Vec::with_capacity(events.len());
        let mut work = PageWork::default();
        for event in events {
            if work.is_spent() {
                return Ok(Offers { offers, rest_from: Some(event.position) });
            }
            offers.push(self.to_offer(event, reader, &mut work)?);
        }
        Ok(Offers { offers, rest_from: None })
    }
}

#[cfg(test)]
mod tests {
    use reckon_engine::engine::AllRead;

    use super::*;
    use crate::health::tests::subscription;
    use crate::source::tests::{COSTLY, store};

    #[test]
    fn costly_keys_leave_events_for_later() {
        let reader = store(&[200; 40]);
        let key = Some(KeyExpression::compile(COSTLY).unwrap());
        let definition = Definition { key, ..Definition::of(&subscription("true")).unwrap() };
        let events = reader.read_all(&AllRead::default()).unwrap().events;
        let Offers { offers, rest_from } = definition.to_offers(events, &reader).unwrap();
        assert!(!offers.is_empty());
        assert_eq!(rest_from, Some(offers.len() as u64));
    }
}
