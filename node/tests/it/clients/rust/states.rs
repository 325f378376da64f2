//! The steps of `service-cases.json` for values, decisions and snapshots.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use reckon_api::client::{Error, Expect, Fold, FoldError, Folded};
use reckon_api::{Client, v1};

use super::samples::{Sample, UUID, convert, sample};
use super::steps::Steps;

/// The latest fold of a case, with which `save` saves.
pub struct LatestFold {
    fold: Fold<Option<Sample>>,
    folded: Folded<Option<Sample>>,
}

impl Steps {
    pub async fn call_on_state(&mut self, words: &[&str]) -> Result<(), Error> {
        match words {
            ["store", value] => {
                let event =
                    self.round_trip(v1::NewEvent::json(&self.name, &sample(value))?).await?;
                self.say(String::from_utf8_lossy(&event.data));
            }
            ["construct", value] => {
                let data = v1::NewEvent::json("T", &sample(value))?.data;
                let event =
                    v1::Event { stream_id: "test".into(), version: 7, data, ..Default::default() };
                let data: serde_json::Value = event.json().unwrap();
                self.say(format!("{} {} {data}", event.stream_id, event.version));
            }
            ["ids"] => {
                let mut event = v1::NewEvent::json(&self.name, &())?;
                event.correlation_id = Some(UUID.into());
                event.tags.push("red".into());
                let event = self.round_trip(event).await?;
                self.say(format!("{} {}", event.correlation_id(), event.tags[0]));
            }
            [verb @ ("decide" | "restore" | "upcast" | "strict"), value, every @ ..] => {
                self.fold(verb, value, every.first().map_or(0, |it| it.parse().unwrap())).await;
            }
            ["save", "empty"] => self.save_bytes(Vec::new(), String::new()).await?,
            ["save", value] => self.save((*value != "null").then(|| sample(value))).await?,
            ["foreign-snapshot" | "save-raw", value, metadata @ ..] => {
                self.save_bytes(serde_json::to_vec(&sample(value)).unwrap(), metadata.concat())
                    .await?;
            }
            ["schema", version, value @ ..] => {
                register_schema(
                    &self.client,
                    &self.name,
                    version.parse().unwrap(),
                    &value.concat(),
                )
                .await;
            }
            ["other-schema"] => {
                register_schema(&self.client, &format!("{}-other", self.name), 2, "1").await;
            }
            ["delete-schema"] => delete_schema(&self.client, &self.name).await,
            _ => panic!("{}: unknown step {words:?}", self.name),
        }
        Ok(())
    }

    async fn round_trip(&self, event: v1::NewEvent) -> Result<v1::Event, Error> {
        self.client.append_to(&self.name, Expect::Any, vec![event]).await?;
        Ok(self.read().await?.pop().unwrap())
    }

    async fn fold(&mut self, verb: &str, value: &str, every: u64) {
        let events = Arc::default();
        let fold = define_fold(verb, value.to_owned(), Arc::clone(&events)).snapshot_every(every);
        let fold = fold.accept_unconverted(self.accept_unconverted);
        self.latest_fold = None;
        match self.client.fold(&self.name, &fold).await {
            Ok(folded) => {
                assert!(value == "nan" || folded.state == Some(sample(value)), "{folded:?}");
                self.say(events.load(Ordering::Relaxed));
                if folded.doubt {
                    self.say("doubt");
                }
                self.latest_fold = Some(LatestFold { fold, folded });
            }
            Err(FoldError::Incomplete { .. }) => self.say("incomplete"),
            Err(FoldError::Call(error)) if let Some(reason) = error.reason() => {
                self.say(reason.as_str());
            }
            Err(error) => self.say(error),
        }
    }

    async fn save(&mut self, state: Option<Sample>) -> Result<(), Error> {
        let LatestFold { fold, mut folded } =
            self.latest_fold.take().unwrap_or_else(|| LatestFold {
                fold: define_fold("restore", String::new(), Arc::default()),
                folded: Folded::at(1, None),
            });
        folded.version = Some(1);
        folded.state = state;
        match self.client.save_state(&self.name, &fold, &folded).await {
            Err(error) if error.to_string().contains("cannot replace its events") => {
                self.warn_if(true, "lossy");
                Ok(())
            }
            saved => saved.map(drop),
        }
    }

    async fn save_bytes(&self, data: Vec<u8>, metadata: String) -> Result<(), Error> {
        let request = v1::SaveSnapshotRequest {
            stream_id: self.name.clone(),
            version: 1,
            data: data.into(),
            metadata: metadata.into(),
            ..Default::default()
        };
        self.client.save_snapshot(request).await.map(drop)
    }
}

/// Registers a version whose steps all compute the field `n`.
pub async fn register_schema(client: &Client, event_type: &str, version: u32, n: &str) {
    let step = |from_version| v1::UpcastStep {
        from_version,
        transform: format!("{{'data': {{'n': {n}}}}}"),
    };
    let upcasts = (1..version).map(step).collect();
    let request = v1::RegisterSchemaRequest {
        event_type: event_type.to_owned(),
        version,
        definition: Some(v1::SchemaDefinition { upcasts, ..Default::default() }),
        ..Default::default()
    };
    client.register_schema(request).await.unwrap();
}

pub async fn delete_schema(client: &Client, event_type: &str) {
    let request = v1::UnregisterSchemaRequest { event_type: event_type.to_owned() };
    client.unregister_schema(request).await.unwrap();
}

fn define_fold(verb: &str, value: String, events: Arc<AtomicUsize>) -> Fold<Option<Sample>> {
    let fold = Fold::new(Option::default, move |state, _| {
        events.fetch_add(1, Ordering::Relaxed);
        *state = Some(sample(&value));
        Ok(())
    });
    let fold = fold.upcast(matches!(verb, "upcast" | "strict")).allow_removed(verb != "strict");
    if verb == "restore" {
        fold.snapshots_with(1, |state| Ok(serde_json::to_vec(state)?), convert)
    } else {
        fold.snapshots(1)
    }
}
