//! Tests random chains against a model, in which rights are sets of single calls.

use std::cell::Cell;
use std::collections::BTreeSet;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use super::tests::{NOW, STORE, runner, seeded_key};
use super::{Draft, Key, header, verify};
use crate::policy::{Grant, Policy, Subject};
use crate::right::{Action, Resource, Rights};

const CAN: &[&str] = &["*", "stream/*", "stream/read", "cluster/read"];
const ON: &[&str] = &["*", "store", "stream/*", "stream/$*", "stream/a*", "stream/a", "stream/ab*"];

type Grants = Vec<(&'static str, &'static str)>;

/// One link of a chain.
#[derive(Debug, Clone)]
struct Step {
    grants: Grants,
    /// Drops the grants that the proof lacks. Otherwise few long chains would be valid.
    narrows: bool,
    fault: Option<Fault>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    Signer,
    Issuer,
    EarlyStart,
    LateEnd,
}

fn grants() -> impl Strategy<Value = Grants> {
    vec((select(CAN), select(ON)), 1..4)
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let faults = select(vec![Fault::Signer, Fault::Issuer, Fault::EarlyStart, Fault::LateEnd]);
    let parts = (grants(), prop::bool::weighted(0.8), prop::option::weighted(0.15, faults));
    vec(parts.prop_map(|(grants, narrows, fault)| Step { grants, narrows, fault }), 1..5)
}

/// The numbers of the allowed calls. The calls distinguish all combinations of `CAN` and `ON`.
fn calls(allows: impl Fn(Action, Resource<'_>) -> bool) -> BTreeSet<usize> {
    let mut all = vec![
        (Action::ClusterRead, Resource::Store),
        (Action::ClusterAdmin, Resource::Store),
        (Action::SubscriptionList, Resource::Subscription("a")),
    ];
    for action in [Action::StreamRead, Action::StreamAppend, Action::SnapshotRead] {
        all.extend(["a", "abc", "ac", "b", "$a"].map(|id| (action, Resource::Stream(id))));
    }
    (0..all.len()).filter(|number| allows(all[*number].0, all[*number].1)).collect()
}

fn model(grants: &[(&str, &str)]) -> BTreeSet<usize> {
    let matches = |pattern: &str, text: &str| match pattern.strip_suffix('*') {
        Some("stream/") if text.starts_with("stream/$") => false,
        Some(prefix) => text.starts_with(prefix),
        None => text == pattern,
    };
    calls(|action, resource| {
        grants
            .iter()
            .any(|&(can, on)| matches(can, action.as_str()) && matches(on, &resource.to_string()))
    })
}

fn allowed(rights: &Rights) -> BTreeSet<usize> {
    calls(|action, resource| rights.allows(action, resource))
}

fn policy(root: &Key, grants: &[(&str, &str)]) -> Policy {
    let grants = grants.iter().map(|(can, on)| Grant {
        to: Subject::Did(root.did().to_owned()),
        can: vec![can.parse().unwrap()],
        on: vec![on.parse().unwrap()],
    });
    Policy { store: STORE.to_owned(), grants: grants.collect(), ..Policy::default() }
}

/// Signs a chain without checks. Returns it with the calls of its last link, if the chain is valid in the model.
fn build(keys: &[Key], steps: &[Step]) -> (String, Option<BTreeSet<usize>>) {
    let stranger = keys.last().unwrap();
    let mut draft = Draft::new(STORE, &[], &[], NOW);
    let (mut token, mut previous, mut is_valid) = (None::<String>, vec![("*", "*")], true);
    for (index, step) in steps.iter().enumerate() {
        let limit = model(&previous);
        let mut grants = step.grants.clone();
        grants.retain(|grant| !step.narrows || model(&[*grant]).is_subset(&limit));
        if model(&grants).is_empty() {
            grants = previous;
        }
        is_valid &= model(&grants).is_subset(&limit);
        is_valid &= match step.fault {
            None => true,
            Some(Fault::EarlyStart | Fault::LateEnd) => index == 0,
            Some(Fault::Signer | Fault::Issuer) => false,
        };
        draft.grants =
            grants.iter().map(|(can, on)| (can.parse().unwrap(), on.parse().unwrap())).collect();
        draft.to = (index + 1 < steps.len()).then(|| keys[index + 1].did().to_owned());
        draft.issued_at -= u64::from(step.fault == Some(Fault::EarlyStart));
        draft.not_before = draft.issued_at;
        draft.expires_at += u64::from(step.fault == Some(Fault::LateEnd));
        let issuer = if step.fault == Some(Fault::Issuer) { stranger } else { &keys[index] };
        let signer = if step.fault == Some(Fault::Signer) { stranger } else { issuer };
        let payload = draft.payload(issuer.did(), token.as_deref().as_slice());
        token = Some(signer.sign(&header(), &payload));
        previous = grants;
    }
    (token.unwrap(), is_valid.then(|| model(&previous)))
}

#[test]
fn random_chains_agree_with_the_model() {
    let keys = [0, 1, 2, 3, 4].map(seeded_key);
    let accepted = Cell::new(0_u32);
    let result = runner(200).run(&(grants(), steps()), |(of_root, steps)| {
        let (token, claimed) = build(&keys, &steps);
        let limit = model(&of_root);
        let expected = claimed.filter(|_| !limit.is_empty()).map(|claimed| &claimed & &limit);
        let verified = verify(&token, &policy(&keys[0], &of_root), NOW);
        accepted.set(accepted.get() + u32::from(verified.is_ok() && steps.len() > 1));
        prop_assert_eq!(verified.ok().map(|verified| allowed(&verified.rights)), expected);
        Ok(())
    });
    result.unwrap();
    assert!(accepted.get() > 20, "only {} delegations were valid", accepted.get());
}

#[test]
fn comparisons_of_rights_agree_with_the_model() {
    let key = seeded_key(0);
    let identity = crate::policy::Identity::Did(key.did().to_owned());
    let result = runner(1000).run(&(grants(), grants()), |(first, second)| {
        let one = policy(&key, &first).rights_of(&identity);
        let other = policy(&key, &second).rights_of(&identity);
        let (first, second) = (model(&first), model(&second));
        prop_assert_eq!(one.first_beyond(&other).is_none(), first.is_subset(&second));
        prop_assert_eq!(allowed(&one.intersection(&other)), &first & &second);
        Ok(())
    });
    result.unwrap();
}
