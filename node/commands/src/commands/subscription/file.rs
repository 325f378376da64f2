//! The definition of a subscription as YAML or JSON. `--file` accepts what `get --output json` prints.

use reckon_api::v1;

use crate::arguments::time::check_microseconds;

/// A whole subscription, with its state.
#[derive(serde::Deserialize)]
struct Printed {
    definition: v1::SubscriptionDefinition,
}

/// Parses YAML or JSON. Missing fields get the store's defaults. The error is a message for the user.
pub fn parse(text: &str) -> Result<v1::SubscriptionDefinition, String> {
    // The values of conditions have no declared type. `NO`, `01234` and `12_34` are texts there, as in `--where`.
    let options = || {
        serde_saphyr::options! {
            strict_booleans: true,
            leading_zero_numbers_as_strings: true,
            underscored_numbers_as_strings: true,
        }
    };
    let definition = serde_saphyr::from_str_with_options(text, options()).or_else(|error| {
        let printed = serde_saphyr::from_str_with_options::<Printed>(text, options());
        printed.map(|printed| printed.definition).map_err(|_no_subscription| error.to_string())
    })?;
    if definition.selector.is_none() {
        return Err("missing field `selector`".to_owned());
    }
    Ok(definition)
}

/// Refuses a start time in seconds or milliseconds. Only for new subscriptions: an update repeats the stored time.
pub fn check_start(definition: &v1::SubscriptionDefinition) -> Result<(), String> {
    match definition.start_from.as_ref().and_then(|start| start.kind.as_ref()) {
        Some(v1::start_from::Kind::TimeUs(time_us)) => {
            check_microseconds("start_from.time_us", *time_us)
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use reckon_api::v1::selector;

    use super::*;

    #[test]
    fn printed_subscription_gives_its_definition() {
        let definition = parse("{name: a, selector: {all: true}}").unwrap();
        let whole = v1::Subscription { definition: Some(definition.clone()), ..Default::default() };
        assert_eq!(parse(&serde_json::to_string(&whole).unwrap()), Ok(definition));
    }

    #[test]
    fn printed_definition_parses_to_the_same() {
        let yaml = "
name: orders
type: by_event_payload
selector:
  event_payload:
    conditions:
      - {field: order.total, operator: '>', value: 100}
      - {field: state, operator: in, value: [open, \"5\"]}
    expression: event.tags.size() > 1
start_from: {time_us: 1700000000000000}
pool_size: 2
partition: {index: 0, count: 2}
max_retries: 0
strategy: drop_oldest
hold_key: true
sink: {url: 'https://billing/', mode: structured, batch_max: 10, headers: {a: b}}
";
        let message = parse(yaml).unwrap();
        assert_eq!(message.max_retries, Some(0));
        let Some(selector::Kind::EventPayload(payload)) = message.selector.clone().unwrap().kind
        else {
            panic!("{message:?}");
        };
        assert_eq!(payload.conditions[0].operator(), v1::PayloadOperator::Gt);
        assert_eq!(payload.conditions[1].value, "[\"open\",\"5\"]");
        let printed = serde_json::to_string(&message).unwrap();
        assert_eq!(parse(&printed).unwrap(), message);
    }

    #[test]
    fn every_selector_round_trips() {
        for selector in [
            "{all: true}",
            "{stream: orders-1}",
            "{event_type: T}",
            "{event_pattern: {stream: 'orders-*'}}",
            "{event_pattern: {fields: {actor_id: me, tags: [a]}}}",
            "{tags: {tags: [a, b], all: true}}",
        ] {
            let text = format!("{{name: n, selector: {selector}}}");
            let message = parse(&text).unwrap();
            let printed = serde_json::to_string(&message).unwrap();
            assert_eq!(parse(&printed).unwrap(), message, "{selector}");
        }
    }

    #[test]
    fn codes_are_texts_and_switches_accept_yes() {
        let text = "{name: n, hold_key: yes, selector: {event_pattern: {fields: \
                    {a: [NO, on, y, 01234, 12_34, 0XFF, 0x0123456789abcdef01, 0, 0.5, true]}}}}";
        let printed = serde_json::to_value(parse(text).unwrap()).unwrap();
        let expected = serde_json::json!([
            "NO",
            "on",
            "y",
            "01234",
            "12_34",
            "0XFF",
            "0x0123456789abcdef01",
            0,
            0.5,
            true
        ]);
        assert_eq!(printed["selector"]["event_pattern"]["fields"]["a"], expected);
        assert_eq!(printed["hold_key"], true);
        assert_eq!(
            parse("{name: n, selector: {all: yes}}"),
            parse("{name: n, selector: {all: true}}")
        );
    }

    #[test]
    fn numbers_may_have_quotes_and_underscores() {
        let text = "{name: n, selector: {all: true}, pool_size: '2', max_retries: 1_000}";
        let definition = parse(text).unwrap();
        assert_eq!((definition.pool_size, definition.max_retries), (2, Some(1_000)));
    }

    #[test]
    fn null_fields_count_as_absent() {
        let short = parse("{name: n, selector: {all: true}}").unwrap();
        let long = "{name: n, selector: {all: true}, type: null, pool_size: null, max_retries: null, \
                    strategy: null, sink: null, hold_key: null}";
        assert_eq!(parse(long).unwrap(), short);
    }

    #[test]
    fn invalid_definition_error_names_the_field() {
        for (text, expected) in [
            ("{selector: {all: true}}", "name"),
            ("{name: n}", "selector"),
            ("{name: n, selector: {all: true}, pol_size: 3}", "pol_size"),
            (
                "{name: n, selector: {event_payload: {conditions: [{field: a, operator: like, value: 1}]}}}",
                "like",
            ),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn start_time_in_seconds_is_refused() {
        let check = |time: u64| {
            let text =
                format!("{{name: n, selector: {{all: true}}, start_from: {{time_us: {time}}}}}");
            check_start(&parse(&text).unwrap())
        };
        assert!(check(1_700_000_000).unwrap_err().contains("start_from.time_us"));
        assert_eq!(check(1_700_000_000_000_000), Ok(()));
        assert_eq!(check(0), Ok(()));
    }
}
