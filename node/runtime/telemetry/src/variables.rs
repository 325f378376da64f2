//! Parses the lists in the variables `OTEL_*`, and finds the variables that the library would ignore silently. Pure.

use http::{HeaderName, HeaderValue};
use percent_encoding::percent_decode_str;

/// The variables with a number, without `OTEL_`.
const NUMBERS: [&str; 11] = [
    "BSP_SCHEDULE_DELAY",
    "BSP_EXPORT_TIMEOUT",
    "BSP_MAX_QUEUE_SIZE",
    "BSP_MAX_EXPORT_BATCH_SIZE",
    "BLRP_SCHEDULE_DELAY",
    "BLRP_EXPORT_TIMEOUT",
    "BLRP_MAX_QUEUE_SIZE",
    "BLRP_MAX_EXPORT_BATCH_SIZE",
    "SPAN_ATTRIBUTE_COUNT_LIMIT",
    "SPAN_EVENT_COUNT_LIMIT",
    "SPAN_LINK_COUNT_LIMIT",
];

/// The library allocates a whole queue at the start.
const QUEUE_SIZE_MAX: u64 = 1 << 20;

/// The entries of a list such as `a=1,b=x%20y`. `None`: an invalid entry.
pub fn pairs(list: &str) -> impl Iterator<Item = Option<(String, String)>> {
    let decode =
        |text: &str| Some(percent_decode_str(text.trim()).decode_utf8().ok()?.into_owned());
    list.split(',').filter(|entry| !entry.trim().is_empty()).map(move |entry| {
        let (name, value) = entry.split_once('=').filter(|(name, _)| !name.trim().is_empty())?;
        decode(name).zip(decode(value))
    })
}

/// The entries of a list of headers. `None`: an invalid entry.
pub fn headers(list: &str) -> impl Iterator<Item = Option<(HeaderName, HeaderValue)>> {
    pairs(list).map(|pair| {
        let (name, value) = pair.filter(|(_, value)| !value.is_empty())?;
        let mut value = HeaderValue::try_from(value).ok()?;
        value.set_sensitive(true);
        Some((name.parse().ok()?, value))
    })
}

/// A timeout in milliseconds. 0 would let one request block the export for ever.
pub fn timeout_ms(value: &str) -> Option<u32> {
    value.trim().parse().ok().filter(|it| *it > 0)
}

/// Refuses a delay or a size of 0 for batches: the library would use a whole processor, or drop everything.
pub fn check_batches(variable: impl Fn(&str) -> Option<String>) -> Result<(), String> {
    let settings = NUMBERS.iter().filter(|it| it.ends_with("_DELAY") || it.ends_with("_SIZE"));
    for name in settings.map(|it| format!("OTEL_{it}")) {
        match variable(&name).and_then(|it| it.parse::<u64>().ok()) {
            Some(0) => return Err(format!("{name} is 0, must be at least 1")),
            Some(size) if size > QUEUE_SIZE_MAX && name.ends_with("_SIZE") => {
                return Err(format!("{name} is {size}, must be at most {QUEUE_SIZE_MAX}"));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Whether the library has this sampler. It logs any other value.
pub fn is_sampler(value: &str) -> bool {
    let root = value.strip_prefix("parentbased_").unwrap_or(value);
    matches!(root, "always_on" | "always_off" | "traceidratio")
}

/// Says why a variable, or a part of it, has no effect. Quotes no list, because it may contain a secret.
pub fn describe_ignored(name: &str, value: &str) -> Option<String> {
    let setting = name.strip_prefix("OTEL_").filter(|_| !value.trim().is_empty())?;
    let of_exporter = ["EXPORTER_OTLP_TRACES_", "EXPORTER_OTLP_LOGS_", "EXPORTER_OTLP_"]
        .into_iter()
        .find_map(|prefix| setting.strip_prefix(prefix));
    let entry = |index: usize| format!("entry {} of {name} must be NAME=VALUE", index + 1);
    let must_be = |what: &str| format!("{name} is `{value}`, must be {what}");
    let is = |word: &str| value.trim().eq_ignore_ascii_case(word);
    let unsupported = Some(format!("{name} is not supported"));
    match of_exporter.unwrap_or(setting) {
        "HEADERS" => headers(value).position(|it| it.is_none()).map(entry),
        "RESOURCE_ATTRIBUTES" => pairs(value).position(|it| it.is_none()).map(entry),
        "TIMEOUT" if timeout_ms(value).is_none() => Some(must_be("milliseconds above 0")),
        "SDK_DISABLED" if !is("true") && !is("false") => Some(must_be("`true` or `false`")),
        "METRICS_EXPORTER" if !is("none") && !is("prometheus") => Some(must_be("`none`")),
        "PROPAGATORS" if !is("tracecontext") => Some(must_be("`tracecontext`")),
        "CLIENT_CERTIFICATE"
        | "CLIENT_KEY"
        | "CONFIG_FILE"
        | "EXPERIMENTAL_CONFIG_FILE"
        | "LOG_LEVEL" => unsupported,
        number if NUMBERS.contains(&number) => {
            value.parse::<u64>().is_err().then(|| must_be("a number without a unit"))
        }
        other => unsupported.filter(|_| other.ends_with("_LIMIT")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zero_delay_and_huge_queue_are_refused() {
        assert_eq!(check_batches(|_| Some("1".to_owned())), Ok(()));
        let refusal = check_batches(|_| Some("0".to_owned())).unwrap_err();
        assert_eq!(refusal, "OTEL_BSP_SCHEDULE_DELAY is 0, must be at least 1");
        let refusal = check_batches(|_| Some("9999999".to_owned())).unwrap_err();
        assert_eq!(refusal, "OTEL_BSP_MAX_QUEUE_SIZE is 9999999, must be at most 1048576");
    }

    #[test]
    fn ignored_variables_are_named_without_secrets() {
        for (name, value, expected) in [
            ("EXPORTER_OTLP_HEADERS", "a=1,key: secret", "entry 2"),
            ("EXPORTER_OTLP_LOGS_HEADERS", "key: secret==", "entry 1"),
            ("EXPORTER_OTLP_HEADERS", "key=secret%0A", "entry 1"),
            ("EXPORTER_OTLP_TRACES_CLIENT_KEY", "secret", "not supported"),
            ("EXPORTER_OTLP_TIMEOUT", "5s", "milliseconds"),
            ("BSP_SCHEDULE_DELAY", "5s", "without a unit"),
            ("SDK_DISABLED", "1", "`true`"),
        ] {
            let name = format!("OTEL_{name}");
            let text = describe_ignored(&name, value).unwrap();
            assert!(
                text.contains(&name) && text.contains(expected) && !text.contains("secret"),
                "{text}"
            );
            assert_eq!(describe_ignored(&name, ""), None);
        }
        assert_eq!(describe_ignored("OTEL_EXPORTER_OTLP_HEADERS", "a = Basic b==, c=%2C,"), None);
    }
}
