//! Hides what can be secret in the definition of a sink: the password and query of its URL, and its header values.

use std::any::Any;

use reckon_api::v1;
use reckon_engine::engine::SUBSCRIPTIONS_STREAM;
use reckon_security::secrets::HIDDEN;

use super::{decode_definition, encode_definition};

/// Passes the definitions with a sink in an answer of any type to `visit`, also those in the events of `$subscriptions`.
/// Omits the definition of a subscription that the call consumes or changes.
pub fn visit_sinks(answer: &mut dyn Any, mut visit: impl FnMut(&mut v1::SubscriptionDefinition)) {
    visit_definitions(answer, |definition| {
        if definition.sink.is_some() {
            visit(definition);
        }
    });
    visit_events(answer, |event| {
        if event.stream_id == SUBSCRIPTIONS_STREAM
            && let Ok(stored) = decode_definition(&event.data)
            && stored.sink.is_some()
        {
            let mut shown = stored.clone();
            visit(&mut shown);
            if shown != stored {
                event.data = encode_definition(&shown);
            }
        }
    });
}

/// For a caller that may neither consume nor change the subscription.
pub fn hide_sink_secrets(definition: &mut v1::SubscriptionDefinition) {
    let Some(sink) = &mut definition.sink else { return };
    sink.url = hide_in_url(&sink.url);
    for value in sink.headers.values_mut() {
        HIDDEN.clone_into(value);
    }
}

/// Puts the stored secrets back into a definition that was read without them. They go to no other URL.
pub fn restore_sink_secrets(
    definition: &mut v1::SubscriptionDefinition,
    stored: &v1::SubscriptionDefinition,
) {
    let Some((sink, stored)) = definition.sink.as_mut().zip(stored.sink.as_ref()) else { return };
    if sink.url == hide_in_url(&stored.url) {
        sink.url.clone_from(&stored.url);
    }
    if sink.url != stored.url {
        return;
    }
    for (name, value) in &mut sink.headers {
        if let Some(secret) = stored.headers.get(name).filter(|_| value == HIDDEN) {
            value.clone_from(secret);
        }
    }
}

pub(super) fn hide_in_url(url: &str) -> String {
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    let (authority, rest) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let authority = match authority.rsplit_once('@') {
        None => authority.to_owned(),
        Some((credentials, host)) => match credentials.split_once(':') {
            Some((user, password)) if !password.is_empty() => format!("{user}:{HIDDEN}@{host}"),
            // A user without a password is a token.
            _ => format!("{HIDDEN}@{host}"),
        },
    };
    match rest.split_once('?') {
        Some((path, _query)) => format!("{scheme}://{authority}{path}?{HIDDEN}"),
        None => format!("{scheme}://{authority}{rest}"),
    }
}

fn visit_definitions(answer: &mut dyn Any, visit: impl FnMut(&mut v1::SubscriptionDefinition)) {
    if let Some(v1::GetSubscriptionResponse { subscription }) = answer.downcast_mut() {
        subscription.iter_mut().flat_map(|it| &mut it.definition).for_each(visit);
    } else if let Some(v1::ListSubscriptionsResponse { subscriptions, .. }) = answer.downcast_mut()
    {
        subscriptions.iter_mut().flat_map(|it| &mut it.definition).for_each(visit);
    } else if let Some(v1::WatchResponse { message }) = answer.downcast_mut()
        && let Some(v1::watch_response::Message::Notice(notice)) = message
    {
        notice.subscription.iter_mut().for_each(visit);
    }
}

/// Omits effects and correlated events, because a notice has neither a cause nor a correlation.
fn visit_events(answer: &mut dyn Any, visit: impl FnMut(&mut v1::Event)) {
    if let Some(v1::ReadResponse { message }) = answer.downcast_mut()
        && let Some(v1::read_response::Message::Events(batch)) = message
    {
        batch.events.iter_mut().for_each(visit);
    } else if let Some(v1::ReadAllResponse { message }) = answer.downcast_mut()
        && let Some(v1::read_all_response::Message::Events(batch)) = message
    {
        batch.events.iter_mut().for_each(visit);
    } else if let Some(v1::FollowResponse { message }) = answer.downcast_mut()
        && let Some(v1::follow_response::Message::Events(batch)) = message
    {
        batch.events.iter_mut().for_each(visit);
    } else if let Some(v1::ShortRead { events: Some(batch), .. }) = answer.downcast_mut() {
        batch.events.iter_mut().for_each(visit);
    } else if let Some(v1::ConsumeResponse { message, .. }) = answer.downcast_mut()
        && let Some(v1::consume_response::Message::Deliveries(batch)) = message
    {
        batch.deliveries.iter_mut().flat_map(|it| &mut it.event).for_each(visit);
    } else if let Some(v1::ChangeBatch { changes, .. }) = answer.downcast_mut() {
        let events = changes.iter_mut().filter_map(|change| match &mut change.kind {
            Some(v1::change_item::Kind::Event(event)) => Some(event),
            _ => None,
        });
        events.for_each(visit);
    } else if let Some(v1::GetEventResponse { event }) = answer.downcast_mut() {
        event.iter_mut().for_each(visit);
    } else if let Some(v1::CauseResponse { event }) = answer.downcast_mut() {
        event.iter_mut().for_each(visit);
    } else if let Some(v1::ChainResponse { events, .. }) = answer.downcast_mut() {
        events.iter_mut().for_each(visit);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_sink(url: &str, header: &str) -> v1::SubscriptionDefinition {
        let headers = [("x-key".to_owned(), header.to_owned())].into();
        let sink = v1::Sink { url: url.to_owned(), headers, ..v1::Sink::default() };
        v1::SubscriptionDefinition { sink: Some(sink), ..Default::default() }
    }

    /// Hides the secrets in the answer that `wrap` makes of a notice.
    fn check_notice<T: Any + PartialEq + std::fmt::Debug>(wrap: impl Fn(v1::Event) -> T) {
        let notice = |header| v1::Event {
            stream_id: SUBSCRIPTIONS_STREAM.to_owned(),
            data: encode_definition(&with_sink("http://a.test", header)),
            ..v1::Event::default()
        };
        let mut answer = wrap(notice("secret"));
        visit_sinks(&mut answer, hide_sink_secrets);
        assert_eq!(answer, wrap(notice(HIDDEN)));
    }

    #[test]
    fn notices_are_found_in_answers_with_events() {
        let batch = |event| v1::EventBatch { events: vec![event], ..Default::default() };
        check_notice(|it| v1::ReadResponse {
            message: Some(v1::read_response::Message::Events(batch(it))),
        });
        check_notice(|it| v1::ReadAllResponse {
            message: Some(v1::read_all_response::Message::Events(batch(it))),
        });
        check_notice(|it| v1::FollowResponse {
            message: Some(v1::follow_response::Message::Events(batch(it))),
        });
        check_notice(|it| v1::ShortRead { header: None, events: Some(batch(it)) });
        check_notice(|it| {
            let deliveries = vec![v1::Delivery { event: Some(it), ..Default::default() }];
            let message = v1::consume_response::Message::Deliveries(v1::Deliveries { deliveries });
            v1::ConsumeResponse { message: Some(message), definition: None }
        });
        check_notice(|it| v1::ChangeBatch {
            changes: vec![v1::ChangeItem { kind: Some(v1::change_item::Kind::Event(it)) }],
            ..Default::default()
        });
        check_notice(|it| v1::GetEventResponse { event: Some(it) });
        check_notice(|it| v1::CauseResponse { event: Some(it) });
        check_notice(|it| v1::ChainResponse { events: vec![it], ..Default::default() });
    }

    #[test]
    fn hidden_secrets_return_only_to_their_url() {
        for (url, shown) in [
            ("http://a.test/in", "http://a.test/in"),
            ("https://ann:se@cret@a.test:1/in?sig", "https://ann:<hidden>@a.test:1/in?<hidden>"),
            ("https://token@a.test?to=a@b", "https://<hidden>@a.test?<hidden>"),
            ("https://token:@a.test/@in", "https://<hidden>@a.test/@in"),
        ] {
            let stored = with_sink(url, "secret");
            let mut read = stored.clone();
            hide_sink_secrets(&mut read);
            assert_eq!(read, with_sink(shown, HIDDEN));
            restore_sink_secrets(&mut read, &stored);
            assert_eq!(read, stored);

            let elsewhere = with_sink(&shown.replace("a.test", "b.test"), HIDDEN);
            let mut updated = elsewhere.clone();
            restore_sink_secrets(&mut updated, &stored);
            assert_eq!(updated, elsewhere);
        }
    }
}
