//! A client that changes the retention rules during the faults. It removes them before the audit, which compares
//! replicas and so needs constant contents.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use reckon_api::v1;
use tonic::Request;
use turmoil::Sim;
use v1::scavenge_client::ScavengeClient;

use crate::network::SimulatedDial;
use crate::scenario::Scenario;

/// The stream whose rule keeps all events.
pub const EXEMPT_STREAM: &str = "stream-0";
/// The timeout of one attempt.
const ATTEMPT: Duration = Duration::from_millis(1_200);
/// The pause after a failed attempt.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// The shortest and the longest time between two changes, milliseconds.
const PAUSE_MS: std::ops::RangeInclusive<u64> = 500..=4_000;

/// The client of a run.
#[derive(Debug, Clone, Default)]
pub struct Retention {
    /// Whether rules may still be in force.
    running: Rc<Cell<bool>>,
}

struct RetentionClient {
    dial: SimulatedDial,
    nodes: Rc<RefCell<Vec<String>>>,
    rng: StdRng,
}

impl Retention {
    /// Starts the client, if the scenario has retention rules. It removes them when `ending` is set.
    pub fn start(
        sim: &mut Sim<'_>,
        scenario: &Scenario,
        nodes: &Rc<RefCell<Vec<String>>>,
        ending: &Rc<Cell<bool>>,
    ) -> Self {
        let own = Self::default();
        let Some(events_min) = scenario.retained_events_min else { return own };
        own.running.set(true);
        let mut client = RetentionClient {
            dial: SimulatedDial::new("retention"),
            nodes: Rc::clone(nodes),
            rng: scenario.generator_for(4),
        };
        let (ending, running) = (Rc::clone(ending), Rc::clone(&own.running));
        sim.client("retention", async move {
            while !ending.get() {
                let events_max = client.rng.random_range(events_min..=events_min + 2);
                let pause = if client.set_rules(Some(rules(events_max))).await {
                    Duration::from_millis(client.rng.random_range(PAUSE_MS))
                } else {
                    RETRY_PAUSE
                };
                tokio::time::sleep(pause).await;
            }
            // Delayed requests expire first, so that they do not set the rules again.
            tokio::time::sleep(ATTEMPT * 2).await;
            while !client.set_rules(None).await {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            running.set(false);
            Ok(())
        });
        own
    }

    /// Whether the client has removed the rules and ended.
    pub fn is_done(&self) -> bool {
        !self.running.get()
    }
}

impl RetentionClient {
    /// Sends the rules to a random node. Returns whether it acknowledged them.
    async fn set_rules(&mut self, retention: Option<v1::Retention>) -> bool {
        let nodes = self.nodes.borrow().clone();
        let channel = self.dial.client_port(&nodes[self.rng.random_range(0..nodes.len())]);
        let mut client = ScavengeClient::new(channel);
        let mut request = Request::new(v1::SetRetentionRequest { retention });
        request.set_timeout(ATTEMPT);
        let answer = tokio::time::timeout(ATTEMPT, client.set_retention(request)).await;
        matches!(answer, Ok(Ok(_)))
    }
}

/// Rules by count only: the shortest age that a rule accepts is longer than a run.
fn rules(events_max: u64) -> v1::Retention {
    let rule = |pattern: &str, events_max: u64, require_snapshot: bool| v1::RetentionRule {
        pattern: pattern.to_owned(),
        events_max,
        require_snapshot: Some(require_snapshot),
        ..v1::RetentionRule::default()
    };
    v1::Retention {
        rules: vec![
            rule(EXEMPT_STREAM, 0, false),
            rule("stream-1", events_max, true),
            rule("stream-*", events_max, false),
        ],
        ..v1::Retention::default()
    }
}
