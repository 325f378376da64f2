//! The first part of the overview: what needs attention, and what could not be checked.

use std::cmp::Reverse;
use std::time::Duration;

use futures::TryStreamExt as _;
use futures::future::join_all;
use maud::{Markup, html};
use reckon_api::{Client, v1};

use super::lag;
use crate::asking::soon;
use crate::findings::{self, Finding, cause};
use crate::html::{count, counted, link};
use crate::{Failure, Query, limits};

#[derive(Debug, Default)]
pub struct Attention {
    found: Vec<Finding>,
    unchecked: Vec<(&'static str, Failure)>,
    /// The health of the subscriptions has not arrived.
    is_counting: bool,
}

impl Attention {
    /// Checks subscriptions, links and retention.
    pub async fn of_processing(client: &Client, patience: Duration) -> Self {
        let own = client.clone();
        let counting = lag::count(async move {
            own.subscription_health(v1::SubscriptionHealthRequest::default()).await
        });
        let (healths, links, retention) = tokio::join!(
            lag::within(patience, counting),
            soon(client.list_links(v1::ListLinksRequest {})),
            soon(client.retention(v1::GetRetentionRequest {})),
        );
        let mut attention = Self::default();
        match healths {
            Some(Ok(answer)) => {
                attention.found = of_subscriptions(client, answer.subscriptions).await;
            }
            Some(Err(error)) => attention.add("Subscriptions", Err(error.into())),
            None => attention.is_counting = true,
        }
        attention.add("Links", links.map(|answer| of_links(answer.links)));
        let of_retention = |answer: v1::GetRetentionResponse| {
            let failed = answer.status.filter(|status| !status.error.is_empty());
            Vec::from_iter(failed.map(|it| {
                Finding::warning(
                    "retention",
                    html! { "The last retention pass failed. " (cause(&it.error)) },
                )
            }))
        };
        attention.add("Retention rules", retention.map(of_retention));
        attention
    }

    /// Adds the findings about a subject before the others.
    pub fn add(&mut self, subject: &'static str, found: Result<Vec<Finding>, Failure>) {
        match found {
            Ok(found) => drop(self.found.splice(0..0, found)),
            Err(failure) => self.unchecked.push((subject, failure)),
        }
    }

    pub fn show(mut self, query: &Query) -> Markup {
        self.found.sort_by_key(|finding| Reverse(finding.tone));
        let content = html! {
            @if !self.found.is_empty() {
                h2 { "Needs attention" }
                ul.card.findings { @for finding in &self.found { (finding) } }
            } @else if self.unchecked.is_empty() && !self.is_counting {
                p.notice.good { "Nothing needs attention." }
            }
            @for (subject, failure) in &self.unchecked { p.muted { (subject) " were not checked: " (failure.message) } }
            @if self.is_counting { p.muted { "Subscriptions are not checked yet." } }
        };
        lag::part(query, "/", !self.is_counting, &content)
    }
}

async fn of_subscriptions(client: &Client, mut all: Vec<v1::SubscriptionHealth>) -> Vec<Finding> {
    all.retain(|it| it.stalled || it.parked > 0 || it.failing.is_some());
    // Many subscriptions without a consumer must not hide a poison event.
    all.sort_by_key(|it| Reverse((it.failing.is_some(), it.parked > 0, it.lag_ms)));
    let further = all.split_off(all.len().min(limits::FINDINGS_MAX));
    let described = all.into_iter().map(|health| async move {
        let subscription = Some(health.name.as_str().into());
        let mut parked = client.list_parked(v1::ListParkedRequest {
            subscription,
            page_size: 1,
            ..Default::default()
        });
        let first =
            if health.parked > 0 { soon(parked.try_next()).await.ok().flatten() } else { None };
        findings::of_subscription(&health, first.as_ref())
    });
    let mut found = join_all(described).await;
    if !further.is_empty() {
        found.push(Finding::warning("more", html! {
            a href="/subscriptions" { (counted(further.len() as u64, "further subscription")) } ": "
            (count(further.iter().filter(|it| it.stalled).count() as u64)) " stalled, "
            (counted(further.iter().map(|it| it.parked).sum(), "parked event")) "."
        }));
    }
    found
}

fn of_links(mut links: Vec<v1::Link>) -> Vec<Finding> {
    links.retain(|it| it.status() == v1::LinkStatus::Error);
    let further = links.split_off(links.len().min(limits::FINDINGS_MAX)).len() as u64;
    let named = links.into_iter().map(|it| {
        let name = it.definition.unwrap_or_default().name;
        Finding::bad(
            "link",
            html! { "Link " (link("/link", "name", &name)) " fails. " (cause(&it.last_error)) },
        )
    });
    let more = html! { a href="/links" { (counted(further, "further link")) } " with an error." };
    named.chain((further > 0).then(|| Finding::warning("more", more))).collect()
}
