use proptest::prelude::*;

use super::{Action, Actions, Resource, Rights, Scope};

fn rights(can: &str, on: &str) -> Rights {
    let scopes: Vec<Scope> = on.split(' ').map(|scope| scope.parse().unwrap()).collect();
    Rights::new(&[can.parse().unwrap()], &scopes)
}

#[test]
fn scope_covers_exactly_its_resources() {
    for (scope, resource, expected) in [
        ("*", Resource::Stream("$a"), true),
        ("store", Resource::Store, true),
        ("store", Resource::Stream("a"), false),
        ("stream/*", Resource::StreamPrefix(""), true),
        ("stream/*", Resource::Stream("$a"), false),
        ("stream/*", Resource::StreamPrefix("$"), false),
        ("stream/*", Resource::Subscription("a"), false),
        ("stream/$*", Resource::Stream("$a"), true),
        ("stream/$*", Resource::StreamPrefix(""), false),
        ("stream/a", Resource::StreamPrefix("a"), false),
        ("stream/a-*", Resource::StreamPrefix("a"), false),
        ("stream/a-*", Resource::Stream("a-1/b"), true),
        ("stream/a%2A", Resource::Stream("a*"), true),
        ("stream/a%2A", Resource::Stream("ab"), false),
        ("stream/a%252A", Resource::Stream("a*"), false),
        ("subscription/a*", Resource::Subscription("ab"), true),
        ("subscription/a*", Resource::SubscriptionPrefix(""), false),
        ("subscription/a", Resource::Stream("a"), false),
    ] {
        assert_eq!(
            scope.parse::<Scope>().unwrap().covers(resource),
            expected,
            "{scope} {resource}"
        );
    }
}

#[test]
fn malformed_scopes_and_actions_are_refused() {
    for text in ["", "a", "store/*", "stream/", "stream/*a", "stream/**", "stream/%2", "stream/%FF"]
    {
        assert!(text.parse::<Scope>().is_err(), "{text}");
    }
    for text in ["", "stream", "stream/re*", "*/read", "streams/*", "Stream/Read"] {
        assert!(text.parse::<Actions>().is_err(), "{text}");
    }
}

#[test]
fn each_action_fits_one_kind_of_scope() {
    for action in Action::ALL {
        let granted = rights(action.as_str(), "store stream/a subscription/a");
        assert_eq!(granted.pairs().map(|pair| pair.0).collect::<Vec<_>>(), [action]);
        assert!(Rights::all().allows_somewhere(action));
        assert!(!Rights::default().allows_somewhere(action));
    }
    assert!(!rights("*", "stream/*").allows_somewhere(Action::ClusterAdmin));
    assert!(!rights("stream/*", "*").allows_somewhere(Action::SnapshotRead));
}

#[test]
fn wildcard_needs_all_of_its_parts() {
    let all = Rights::all();
    assert_eq!(all.first_beyond(&rights("*", "store stream/* stream/$* subscription/*")), None);
    let without_system = rights("*", "store stream/* subscription/*");
    assert_eq!(all.first_beyond(&without_system), Some((Action::StreamAppend, &Scope::All)));
}

proptest! {
    #[test]
    fn special_characters_never_cover_a_neighbour(
        name in "([a*%/$ é]|%2A){1,3}",
        other in "([a*%/$ é]|%2A){1,4}",
    ) {
        let exact: Scope = Resource::Stream(&name).to_string().parse().unwrap();
        let prefix: Scope = Resource::StreamPrefix(&name).to_string().parse().unwrap();
        let longer = format!("{name}{other}");
        for id in [name.as_str(), other.as_str(), longer.as_str()] {
            prop_assert_eq!(exact.covers(Resource::Stream(id)), id == name);
            prop_assert_eq!(prefix.covers(Resource::Stream(id)), id.starts_with(name.as_str()));
        }
    }

    #[test]
    fn parsed_scope_survives_its_text_form(text in "(stream|subscription)/[a2A*%/$é]{0,6}") {
        if let Ok(scope) = text.parse::<Scope>() {
            let again: Scope = scope.to_string().parse().unwrap();
            prop_assert_eq!(again, scope);
        }
    }
}
