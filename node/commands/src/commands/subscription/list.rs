//! `reckon subscription list`.

use futures::{StreamExt as _, TryStreamExt as _, stream};
use reckon_api::{Client, Reason, v1};

use super::show::{self, Lag, Listed};
use crate::failure::Failure;
use crate::output::Output;

/// The most requests for a lag at the same time.
const REQUESTS_MAX: usize = 16;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon subscription list
  reckon subscription list --type by_stream --prefix orders- --output json | jq .definition.name")]
pub struct List {
    /// Only subscriptions of this type, also with the prefix `by_`.
    #[arg(long = "type", value_name = "TYPE", default_value = "", hide_default_value = true)]
    kind: String,
    /// Only subscriptions whose names start with this text.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    prefix: String,
}

impl List {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let request = v1::ListSubscriptionsRequest {
            r#type: self.kind,
            prefix: self.prefix,
            ..v1::ListSubscriptionsRequest::default()
        };
        let subscriptions: Vec<_> = client.list_subscriptions(request).try_collect().await?;
        // One request for all would need the right on all, and count the lag of those that are not listed.
        let asked = subscriptions.iter().map(|listed| {
            let subscription =
                listed.definition.as_ref().map(|it| v1::SubscriptionRef::named(&it.name));
            client.subscription_health(v1::SubscriptionHealthRequest { subscription })
        });
        let mut answers = stream::iter(asked).buffered(REQUESTS_MAX);
        let mut rows: Vec<_> =
            subscriptions.iter().map(|subscription| Listed { subscription, lag: None }).collect();
        for row in &mut rows {
            match answers.try_next().await {
                Ok(answer) => row.lag = answer.and_then(|it| it.subscriptions.first().map(Lag::of)),
                Err(error) if error.reason() == Some(Reason::SubscriptionNotFound) => {}
                Err(error) => {
                    output.notice(&format!("the list lacks the lag of subscriptions: {error}"))?;
                    break;
                }
            }
        }
        show::print_list(&rows, output)
    }
}
