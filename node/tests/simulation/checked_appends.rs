//! Two clients of the KurrentDB protocol. Each appends to its own stream, with a check of the version of the other one.
//! A store that separates the check from the append allows write skew.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use rand::RngExt as _;
use reckon_api::v1::streams_client::StreamsClient;
use reckon_api::{Reason, v1};
use reckon_kurrentdb_api::sessions::{self, streams_service_client::StreamsServiceClient};
use tokio::time::{sleep, timeout};
use tonic::Code;
use uuid::Uuid;

use crate::checks::Violation;
use crate::client::{ATTEMPT, Client, data, type_of, with_timeout};
use crate::clock::now;
use crate::history::{Action, Expected, History, Outcome, Part, Seen};
use crate::machine::random_id;
use crate::run::Run;

const STREAMS: [&str; 2] = ["checked-0", "checked-1"];
/// The number of the first client in the history.
const CLIENT: usize = 700;
/// The longest time between the read of the version and the append, milliseconds.
const PAUSE_MS_MAX: u64 = 800;
const FORMAT_BYTES: i32 = 4;

/// The appends of both clients.
#[derive(Debug, Clone, Default)]
pub struct CheckedAppends(Rc<RefCell<Vec<Attempt>>>);

#[derive(Debug)]
struct Attempt {
    id: Uuid,
    check: sessions::StreamCheck,
    outcome: Outcome,
}

impl CheckedAppends {
    pub fn start(run: &mut Run<'_>) -> Self {
        let all = Self::default();
        for (side, host) in STREAMS.into_iter().enumerate() {
            let rng = run.scenario.generator_for((CLIENT + side) as u64);
            let client = Client::new(host, run.operator.nodes.borrow().clone(), rng);
            run.sim.client(
                host,
                all.clone().write(side, client, run.history.clone(), Rc::clone(&run.ending)),
            );
        }
        all
    }

    /// The checks of the history find a refused append that is stored.
    pub fn check(&self, contents: &[Seen]) -> Result<(), Violation> {
        for attempt in self.0.borrow().iter() {
            let place = contents.iter().position(|it| it.id == attempt.id);
            let before = &contents[..place.unwrap_or(contents.len())];
            let last = before.iter().rfind(|it| it.stream == attempt.check.stream);
            let has_held = last.map_or(-1, |it| it.version.cast_signed()) == attempt.check.expected;
            let what = match (place, &attempt.outcome) {
                (Some(_), _) if !has_held => "is stored although its check failed",
                (None, Outcome::Imported) => "is lost",
                (None, Outcome::Refused { .. }) if has_held => {
                    "is refused although its check holds"
                }
                _ => continue,
            };
            return Err(Violation::new("checks-hold", format!("{attempt:?} {what}")));
        }
        Ok(())
    }

    pub fn acknowledged(&self) -> usize {
        self.0.borrow().iter().filter(|it| it.outcome == Outcome::Imported).count()
    }

    async fn write(
        self,
        side: usize,
        mut client: Client,
        history: History,
        ending: Rc<Cell<bool>>,
    ) -> turmoil::Result {
        let other = STREAMS[1 - side];
        loop {
            let request = v1::GetStreamRequest { stream_id: other.to_owned(), consistency: None };
            let read =
                timeout(ATTEMPT, StreamsClient::new(client.choose_node()).get_stream(request))
                    .await;
            sleep(Duration::from_millis(client.rng.random_range(1..=PAUSE_MS_MAX))).await;
            if ending.get() {
                return Ok(());
            }
            let Ok(Ok(read)) = read else { continue };
            let check = sessions::StreamCheck {
                stream: other.to_owned(),
                expected: read.into_inner().stream.unwrap_or_default().last_version,
            };
            let id = random_id(&mut client.rng);
            let part = Part {
                stream: STREAMS[side].to_owned(),
                expected: Expected::Any,
                events: vec![id],
                tag: None,
            };
            let place = history.invoke(
                CLIENT + side,
                now(),
                Action::Append { parts: vec![part], condition: None },
            );
            let outcome = append(&mut client, STREAMS[side], id, check.clone()).await;
            history.complete(place, now(), outcome.clone(), false);
            self.0.borrow_mut().push(Attempt { id, check, outcome });
        }
    }
}

async fn append(
    client: &mut Client,
    stream: &str,
    id: Uuid,
    check: sessions::StreamCheck,
) -> Outcome {
    let record = sessions::Record {
        id: Some(id.to_string()),
        schema: Some(sessions::Schema {
            format: FORMAT_BYTES,
            name: type_of(id).to_owned(),
            id: None,
        }),
        data: data(id).into(),
        stream: stream.to_owned(),
        ..Default::default()
    };
    let request = sessions::RecordsRequest {
        records: vec![record],
        checks: vec![sessions::Check { of_stream: Some(check) }],
    };
    let is_violation =
        |details| String::from_utf8_lossy(details).contains("APPEND_CONSISTENCY_VIOLATION");
    let mut service = StreamsServiceClient::new(client.choose_node());
    match &timeout(ATTEMPT, service.append_records(with_timeout(request))).await {
        Ok(Ok(_)) => Outcome::Imported,
        Ok(Err(status))
            if status.code() == Code::FailedPrecondition && is_violation(status.details()) =>
        {
            Outcome::Refused { reason: Reason::AppendConditionFailed, actual: None, position: None }
        }
        _ => Outcome::Unknown,
    }
}
