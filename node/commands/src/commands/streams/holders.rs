//! The subscriptions and links that have still to process the removed events of a stream.

use std::collections::BTreeMap;

use reckon_api::client::Error;
use reckon_api::{Client, Reason, v1};
use serde::Serialize;
use tonic::Code;

use crate::failure::Failure;
use crate::output::words::count;
use crate::output::{Output, escape_control};

/// Numbers of removed events, by subscription or link.
#[derive(Debug, Default, Serialize)]
pub struct Holders {
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    held_for: BTreeMap<String, u64>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    skipped_by: BTreeMap<String, u64>,
}

impl Holders {
    /// Asks for the holders after a removal. With `releases`, they lose the events.
    pub async fn find(
        client: &Client,
        stream_id: String,
        releases: bool,
        output: &mut Output,
    ) -> Result<Self, Failure> {
        let by_name =
            |all: Vec<v1::Holder>| all.into_iter().map(|it| (it.name, it.events)).collect();
        let found = if releases {
            let answer = client.release(v1::ReleaseRequest { stream_id }).await;
            answer.map(|it| Self { skipped_by: by_name(it.skipped), ..Self::default() })
        } else {
            let answer = client.list_holders(v1::ListHoldersRequest { stream_id }).await;
            answer.map(|it| Self { held_for: by_name(it.holders), ..Self::default() })
        };
        match found {
            Ok(holders) => return Ok(holders),
            // Such a store holds nothing.
            Err(
                Error::Refused { code: Code::Unimplemented, .. }
                | Error::Refused { reason: Some(Reason::FeatureLevel), .. },
            ) => {}
            Err(error) if releases => {
                output.notice("the events are removed, but subscriptions may still get them: repeat the command")?;
                return Err(error.into());
            }
            Err(error) => output.notice(&format!(
                "it is unknown which subscriptions still get the events: {error}"
            ))?,
        }
        Ok(Self::default())
    }

    pub fn print(&self, output: &mut Output) -> Result<(), Failure> {
        for (holders, verb) in [(&self.held_for, "still gets"), (&self.skipped_by, "skips")] {
            for (name, events) in holders {
                output.line(&format!(
                    "{} {verb} {}",
                    escape_control(name),
                    count(*events, "removed event")
                ))?;
            }
        }
        Ok(())
    }
}
