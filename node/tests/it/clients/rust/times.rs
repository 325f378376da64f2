//! The steps of `service-cases.json` about times.

use std::time::Duration;

use futures::TryStreamExt as _;
use reckon_api::client::{Error, Expect};
use reckon_api::v1;

use super::steps::Steps;
use crate::client_calls::event;

impl Steps {
    pub async fn tick(&mut self, count: usize) -> Result<(), Error> {
        for _ in 0..count {
            tokio::time::sleep(Duration::from_millis(2)).await;
            let events = vec![event(&self.name, "{}")];
            let appended = self.client.append_to(&self.name, Expect::Any, events).await?;
            self.ticks_us.push(appended.epoch_us);
        }
        Ok(())
    }

    pub async fn say_range(&self, scope: &str, options: &[&str]) -> Result<(), Error> {
        let request = self.parse_range(options);
        let events: Vec<v1::Event> = if scope == "all" {
            let types = v1::EventTypes { types: vec![self.name.clone()] };
            let kind = Some(v1::filter_term::Kind::Types(types));
            let request = v1::ReadAllRequest {
                filter: Some(v1::Filter { terms: vec![v1::FilterTerm { negate: false, kind }] }),
                direction: request.direction,
                limit: request.limit,
                since_us: request.since_us,
                until_us: request.until_us,
                ..Default::default()
            };
            self.client.read_all(request).await?.try_collect().await?
        } else {
            let reading = self.client.read(request).await?;
            if let Some(removed) = &reading.header().removed {
                self.say(format!("removed@{}", removed.first_version));
            }
            reading.try_collect().await?
        };
        self.say_versions(&events);
        Ok(())
    }

    pub async fn say_version_at(&self, time: &str) -> Result<(), Error> {
        let request = v1::VersionAtRequest {
            stream_id: self.name.clone(),
            time_us: self.parse_time(time),
            ..Default::default()
        };
        let answer = self.client.version_at(request).await?;
        match answer.removed {
            Some(removed) => self.say(format!("removed@{}", removed.first_version)),
            None if answer.version < 0 => self.say("none"),
            None => self.say(answer.version),
        }
        Ok(())
    }

    pub async fn say_occurrence(&self, time: &str) -> Result<(), Error> {
        let occurred_at_us = (time != "none").then(|| time.parse().unwrap());
        let events = vec![v1::NewEvent { occurred_at_us, ..event(&self.name, "{}") }];
        self.client.append_to(&self.name, Expect::Any, events).await?;
        let stored = self.read().await?;
        match stored.last().unwrap().occurred_at_us {
            Some(time_us) => self.say(time_us),
            None => self.say("none"),
        }
        Ok(())
    }

    fn parse_range(&self, options: &[&str]) -> v1::ReadRequest {
        let mut request = v1::ReadRequest { stream_id: self.name.clone(), ..Default::default() };
        for &option in options {
            match option.split_once('=') {
                None if option == "backward" => request.set_direction(v1::Direction::Backward),
                Some(("since", time)) => request.since_us = Some(self.parse_time(time)),
                Some(("until", time)) => request.until_us = Some(self.parse_time(time)),
                Some(("limit", limit)) => request.limit = limit.parse().unwrap(),
                Some(("from", version)) => {
                    let kind = Some(v1::read_from::Kind::At(version.parse().unwrap()));
                    request.from = Some(v1::ReadFrom { kind });
                }
                _ => panic!("unknown option {option}"),
            }
        }
        request
    }

    /// The requests have no times before 1970.
    fn parse_time(&self, time: &str) -> u64 {
        match time {
            "past" => 0,
            "future" => u64::MAX,
            number => self.ticks_us[number.parse::<usize>().unwrap()],
        }
    }
}
