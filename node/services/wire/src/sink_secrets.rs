//! Hides the password and the query in the URL of a sink.

use reckon_api::v1;
use reckon_security::secrets::HIDDEN;

/// For a caller that may neither consume nor change the subscription.
pub fn hide_sink_secrets(definition: &mut v1::SubscriptionDefinition) {
    if let Some(sink) = &mut definition.sink {
        sink.url = hide_in_url(&sink.url);
    }
}

/// Puts the stored secrets back into a definition that was read without them. They go to no other URL.
pub fn restore_sink_secrets(
    definition: &mut v1::SubscriptionDefinition,
    stored: &v1::SubscriptionDefinition,
) {
    if let Some((sink, stored)) = definition.sink.as_mut().zip(stored.sink.as_ref())
        && sink.url == hide_in_url(&stored.url)
    {
        sink.url.clone_from(&stored.url);
    }
}

fn hide_in_url(url: &str) -> String {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn with_sink(url: &str) -> v1::SubscriptionDefinition {
        let sink = v1::Sink { url: url.to_owned(), ..v1::Sink::default() };
        v1::SubscriptionDefinition { sink: Some(sink), ..Default::default() }
    }

    #[test]
    fn hidden_secrets_return_only_to_their_url() {
        for (url, shown) in [
            ("http://a.test/in", "http://a.test/in"),
            ("https://ann:se@cret@a.test:1/in?sig", "https://ann:<hidden>@a.test:1/in?<hidden>"),
            ("https://token@a.test?to=a@b", "https://<hidden>@a.test?<hidden>"),
            ("https://token:@a.test/@in", "https://<hidden>@a.test/@in"),
        ] {
            let stored = with_sink(url);
            let mut read = stored.clone();
            hide_sink_secrets(&mut read);
            assert_eq!(read, with_sink(shown));
            restore_sink_secrets(&mut read, &stored);
            assert_eq!(read, stored);

            let elsewhere = with_sink(&shown.replace("a.test", "b.test"));
            let mut updated = elsewhere.clone();
            restore_sink_secrets(&mut updated, &stored);
            assert_eq!(updated, elsewhere);
        }
    }
}
