//! Creates, updates, returns, resets and deletes subscriptions.

use std::sync::Arc;

use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_delivery::definition::Definition;
use reckon_delivery::emitter::Order;
use reckon_delivery::source::Start;
use reckon_engine::engine::{
    FeatureLevel, Outcome, Parked, StateReader, SubscriptionCommand, SubscriptionState,
    SubscriptionTarget,
};
use reckon_requests::wire;
use tonic::Status;

use super::SubscriptionsService;
use super::on_leader::{Leading, decide};
use super::start::{LocatedStart, locate};

/// A subscription and its state.
#[derive(Debug, Clone)]
pub(crate) struct FoundSubscription {
    pub name: String,
    pub state: Arc<SubscriptionState>,
}

impl FoundSubscription {
    /// Returns the reference for commands about this subscription.
    pub fn target(&self) -> SubscriptionTarget {
        SubscriptionTarget { name: self.name.clone(), id: self.state.id }
    }

    pub fn definition(&self) -> Result<v1::SubscriptionDefinition, Status> {
        wire::decode_definition(&self.state.definition)
    }
}

/// Finds a subscription by its name or its key.
pub(crate) fn find(
    reader: &StateReader,
    asked: Option<&v1::SubscriptionRef>,
) -> Result<FoundSubscription, Status> {
    use v1::subscription_ref::Kind;
    match asked.and_then(|asked| asked.kind.as_ref()) {
        None => Err(Reason::InvalidArgument.status(
            "subscription is empty; set its name or its key",
            [("field", "subscription"), ("value", "")],
        )),
        Some(Kind::Name(name)) => {
            let state = reader.subscription(name);
            let state = state.ok_or_else(|| wire::subscription_not_found(name))?;
            Ok(FoundSubscription { name: name.clone(), state })
        }
        Some(Kind::Key(key)) => {
            let key = key.to_ascii_lowercase();
            let name = key.parse().ok().and_then(|key| reader.subscription_name(key));
            let found = name.and_then(|name| Some((reader.subscription(&name)?, name)));
            let (state, name) = found.ok_or_else(|| wire::subscription_not_found(&key))?;
            Ok(FoundSubscription { name, state })
        }
    }
}

/// Refuses fields that members of an older version would drop when they change the subscription.
fn check_level(leading: &Leading, definition: &v1::SubscriptionDefinition) -> Result<(), Status> {
    leading.require_level(FeatureLevel::from_number(definition.needed_feature_level()))
}

impl SubscriptionsService {
    pub(super) async fn create_here(
        &self,
        leading: Leading,
        mut request: v1::CreateSubscriptionRequest,
    ) -> Result<v1::CreateSubscriptionResponse, Status> {
        let exists =
            |it: &v1::SubscriptionDefinition| leading.member.reader().subscription(&it.name);
        let existing = request.definition.as_ref().and_then(exists);
        let is_new = existing.is_none();
        let existing = existing.map(|it| wire::decode_definition(&it.definition)).transpose()?;
        if let Some(given) = &mut request.definition {
            given.fill_flags(existing.as_ref());
            if let Some(existing) = &existing {
                wire::restore_sink_secrets(given, existing);
            }
            if let Some(existing) = existing.filter(|_| request.keep_omitted_settings) {
                given.inherit_omitted(existing);
            }
        }
        let definition = self.validate(request.definition, is_new).await?;
        check_level(&leading, &definition)?;
        let name = definition.name.clone();
        let encoded = wire::encode_definition(&definition);
        let start = start_of(&definition.start_from.unwrap_or_default());
        let located = if is_new {
            locate(&leading, definition, start, None).await?
        } else {
            LocatedStart::default()
        };
        let LocatedStart { left_out, doubt, .. } = located.check(request.accept_incomplete)?;
        let command = SubscriptionCommand::Create { name: name.clone(), definition: encoded };
        let (state, created) = changed_state(decide(&leading, command).await?)?;
        let subscription = Some(self.describe(&name, &state).await?);
        Ok(v1::CreateSubscriptionResponse { subscription, created, left_out, doubt })
    }

    pub(super) async fn update_here(
        &self,
        leading: Leading,
        mut request: v1::UpdateSubscriptionRequest,
    ) -> Result<v1::UpdateSubscriptionResponse, Status> {
        if let Some(given) = &mut request.definition
            && let Some(stored) = leading.member.reader().subscription(&given.name)
        {
            wire::restore_sink_secrets(given, &wire::decode_definition(&stored.definition)?);
        }
        let definition = self.validate(request.definition, false).await?;
        check_level(&leading, &definition)?;
        let expected = Some(request.expected_revision).filter(|revision| *revision > 0);
        loop {
            let found = find_by_name(&leading.member.reader(), &definition.name)?;
            let before = found.definition()?;
            let mut definition = definition.clone();
            definition.fill_flags(Some(&before));
            if let Some(field) = wire::unchangeable_difference(&before, &definition) {
                return Err(Reason::SubscriptionExists.status(
                    format!(
                        "definition.{field} cannot be changed, because it determines the events or their order; \
                         create another subscription"
                    ),
                    [("field", format!("definition.{field}")), ("subscription", found.name)],
                ));
            }
            let command = SubscriptionCommand::Update {
                target: found.target(),
                revision: expected.unwrap_or(found.state.revision),
                definition: wire::encode_definition(&definition),
            };
            match self.change(&leading, &found.name, command).await {
                // Another request has changed the subscription meanwhile: read it again and retry.
                Err(status)
                    if expected.is_none()
                        && Reason::of(&status) == Some(Reason::SubscriptionChanged) => {}
                decided => {
                    let (state, changed) = changed_state(decided?)?;
                    let subscription = Some(self.describe(&found.name, &state).await?);
                    return Ok(v1::UpdateSubscriptionResponse { subscription, changed });
                }
            }
        }
    }

    pub(super) async fn get_here(
        &self,
        leading: Leading,
        request: v1::GetSubscriptionRequest,
    ) -> Result<v1::GetSubscriptionResponse, Status> {
        let found = find(&leading.member.reader(), request.subscription.as_ref())?;
        let subscription = Some(self.describe(&found.name, &found.state).await?);
        Ok(v1::GetSubscriptionResponse { subscription })
    }

    pub(super) async fn list_here(
        &self,
        leading: Leading,
        request: v1::ListSubscriptionsRequest,
    ) -> Result<v1::ListSubscriptionsResponse, Status> {
        let page_size = page_size(request.page_size)?;
        let wanted = wire::subscription_type(&request.r#type)?;
        let (reader, mut after) = (leading.member.reader(), request.page_token);
        let (mut subscriptions, mut bytes) = (Vec::new(), 0);
        let mut next_page_token = String::new();
        while let Some((name, state)) = reader.next_subscription(&request.prefix, &after) {
            after = name;
            let definition = wire::decode_definition(&state.definition)?;
            if wanted.is_some_and(|wanted| wanted != definition.r#type) {
                continue;
            }
            if subscriptions.len() == page_size || bytes >= limits::SUBSCRIPTIONS_PAGE_BYTES {
                next_page_token = last_name(&subscriptions);
                break;
            }
            bytes += state.definition.len();
            subscriptions.push(self.describe(&after, &state).await?);
        }
        Ok(v1::ListSubscriptionsResponse { subscriptions, next_page_token })
    }

    pub(super) async fn delete_here(
        &self,
        leading: Leading,
        request: v1::DeleteSubscriptionRequest,
    ) -> Result<v1::DeleteSubscriptionResponse, Status> {
        let wanted = wire::subscription_type(&request.r#type)?;
        let found = find(&leading.member.reader(), request.subscription.as_ref())?;
        let is_of = found.definition()?.r#type;
        if wanted.is_some_and(|wanted| wanted != is_of) {
            return Err(Reason::SubscriptionNotFound.status(
                format!(
                    "subscription {:?} has the type {is_of}, not {}",
                    found.name, request.r#type
                ),
                [("subscription", found.name), ("type", is_of)],
            ));
        }
        let command = SubscriptionCommand::Delete { target: found.target() };
        self.change(&leading, &found.name, command).await?;
        Ok(v1::DeleteSubscriptionResponse {})
    }

    #[allow(
        clippy::unused_async,
        reason = "has the same signature as the other calls on the leader"
    )]
    pub(super) async fn exists_here(
        &self,
        leading: Leading,
        request: v1::ExistsSubscriptionRequest,
    ) -> Result<v1::ExistsSubscriptionResponse, Status> {
        match find(&leading.member.reader(), request.subscription.as_ref()) {
            Ok(_) => Ok(v1::ExistsSubscriptionResponse { exists: true }),
            Err(status) if Reason::of(&status) == Some(Reason::SubscriptionNotFound) => {
                Ok(v1::ExistsSubscriptionResponse { exists: false })
            }
            Err(status) => Err(status),
        }
    }

    pub(super) async fn reset_here(
        &self,
        leading: Leading,
        request: v1::ResetSubscriptionRequest,
    ) -> Result<v1::ResetSubscriptionResponse, Status> {
        let found = find(&leading.member.reader(), request.subscription.as_ref())?;
        if request.to.is_none_or(|to| to.kind.is_none()) {
            return Err(Reason::InvalidArgument.status(
                "to is empty; set where the subscription continues",
                [("field", "to"), ("value", "")],
            ));
        }
        let message = found.definition()?;
        let to = wire::start_from(request.to, message.selector.as_ref(), "to")?;
        let target = found.target();
        let located = locate(&leading, message, start_of(&to), Some(found.state.claim())).await?;
        let LocatedStart { position, left_out, doubt } =
            located.check(request.accept_incomplete)?;
        let state = self.move_checkpoint(&leading, target, position).await?;
        let subscription = Some(self.describe(&found.name, &state).await?);
        let has_reader = self.emitters(&leading.member).has_reader(&state).await;
        Ok(v1::ResetSubscriptionResponse { subscription, left_out, doubt, has_reader })
    }

    /// The subscription reads the events from the new checkpoint on again, so their parked entries must not hold keys.
    async fn move_checkpoint(
        &self,
        leading: &Leading,
        target: SubscriptionTarget,
        next_position: u64,
    ) -> Result<Arc<SubscriptionState>, Status> {
        let _exclusive = self.lock_unparking(leading, &target.name).await?;
        let before = find_by_name(&leading.member.reader(), &target.name)?;
        let command = SubscriptionCommand::Reset { target, next_position };
        let (state, _) = changed_state(self.change(leading, &before.name, command).await?)?;
        if before.state.held.is_empty() {
            return Ok(state);
        }
        let is_read_again = |it: &Parked| it.holds_key && it.position >= next_position;
        self.discard(leading, &before, &is_read_again).await?;
        Ok(find_by_name(&leading.member.reader(), &before.name)?.state)
    }

    /// Validates a definition and fills in all defaults.
    async fn validate(
        &self,
        definition: Option<v1::SubscriptionDefinition>,
        is_new: bool,
    ) -> Result<v1::SubscriptionDefinition, Status> {
        let mut definition = wire::definition(definition)?;
        let compiling = definition.clone();
        let offload = &self.admission.node().environment().offload;
        let compiled = offload.run(move || {
            let compiled = Definition::compile(compiling)?;
            if is_new {
                compiled.check_new()?;
            }
            Ok(compiled)
        });
        let compiled = compiled.await.map_err(wire::definition_status)?;
        compiled.selector.type_name().clone_into(&mut definition.r#type);
        Ok(definition)
    }

    /// Converts a subscription to its protocol message, with its connected consumers.
    async fn describe(
        &self,
        name: &str,
        state: &SubscriptionState,
    ) -> Result<v1::Subscription, Status> {
        let consumers = match self.admission.node().member() {
            None => Vec::new(),
            Some(member) => match self.emitters(&member).running(name).await {
                None => Vec::new(),
                Some(handle) => {
                    let (answer, running) = tokio::sync::oneshot::channel();
                    let _ = handle.tell(Order::Health(answer)).await;
                    running.await.unwrap_or_default().consumers
                }
            },
        };
        let (names, consumer_statuses) = consumers.into_iter().unzip();
        Ok(v1::Subscription { consumer_statuses, ..wire::subscription(state, names)? })
    }
}

/// Returns the new state of a subscription, and whether the command changed it.
fn changed_state(outcome: Outcome) -> Result<(Arc<SubscriptionState>, bool), Status> {
    match outcome {
        Outcome::Subscription { state, changed } => Ok((state, changed)),
        _ => Err(wire::outcome_mismatch()),
    }
}

fn find_by_name(reader: &StateReader, name: &str) -> Result<FoundSubscription, Status> {
    let state = reader.subscription(name).ok_or_else(|| wire::subscription_not_found(name))?;
    Ok(FoundSubscription { name: name.to_owned(), state })
}

fn last_name(subscriptions: &[v1::Subscription]) -> String {
    let last = subscriptions.last().and_then(|last| last.definition.as_ref());
    last.map_or_else(String::new, |definition| definition.name.clone())
}

/// Returns the page size for a request. 0: the default.
pub(super) fn page_size(asked: u32) -> Result<usize, Status> {
    let maximum = limits::SUBSCRIPTIONS_PAGE_MAX;
    match asked {
        0 => Ok(limits::SUBSCRIPTIONS_PAGE_DEFAULT as usize),
        asked if asked <= maximum => Ok(asked as usize),
        asked => Err(Reason::LimitExceeded.status(
            format!("page_size is {asked}, must be at most {maximum}"),
            [
                ("field", "page_size".to_owned()),
                ("limit", "subscriptions_page_max".to_owned()),
                ("value", asked.to_string()),
                ("maximum", maximum.to_string()),
            ],
        )),
    }
}

pub(crate) fn start_of(to: &v1::StartFrom) -> Start {
    use v1::start_from::Kind;
    match to.kind {
        None | Some(Kind::Beginning(_)) => Start::Beginning,
        Some(Kind::End(_)) => Start::End,
        Some(Kind::Position(position)) => Start::Position(position),
        Some(Kind::TimeUs(time_us)) => Start::Time(time_us),
        Some(Kind::Version(version)) => Start::Version(version),
    }
}
