//! Clients that use links, schemas, archives, erasure, master keys and imports during the faults.
//!
//! Their appends, imports and scavenges are part of the history, so all other checks cover their streams too. A late
//! request cannot undo an acknowledged one: schemas and keys change in one direction only, and each append expects a
//! version.

pub mod events;

mod administration;
mod audit;
mod caller;
mod notices;
mod plaintext;
mod reads;
mod rotation;
mod writes;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures::{FutureExt as _, future};
use rand::RngExt as _;
use rand::rngs::StdRng;
use reckon_node::engine::FeatureLevel;
use serde::{Deserialize, Serialize};
use turmoil::Sim;
use uuid::Uuid;

use crate::checks::Violation;
use crate::client::Client;
use crate::history::{History, Seen};
use crate::machine::Machines;
use crate::scenario::Scenario;
use caller::Caller;

const HOST: &str = "data";
/// The timeout of one attempt during the faults.
const ATTEMPT: Duration = Duration::from_secs(2);

/// The parameters of a run with these features.
#[derive(Debug, Clone, Copy)]
pub struct DataPlan {
    /// The time from the first fault until all members are upgraded.
    pub upgrade_after: Duration,
    /// The newest feature level that the previous version supports.
    pub previous_level: FeatureLevel,
    /// The time between two changes of the schema.
    schema_pause: Duration,
}

impl DataPlan {
    pub fn draw(rng: &mut StdRng) -> Self {
        Self {
            upgrade_after: Duration::from_millis(rng.random_range(1_500..=5_000)),
            previous_level: if rng.random() { FeatureLevel::SCAVENGES } else { FeatureLevel::DATA },
            schema_pause: Duration::from_millis(rng.random_range(0..=2_500)),
        }
    }
}

/// The evidence that a feature or its check was active.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Effect {
    Derived,
    Rejected,
    Upcast,
    Archived,
    Decrypted,
    Erased,
    Imported,
    Noticed,
    MasterKeyDestroyed,
    BelowLevel,
    TextInFile,
    TextInObject,
}

impl Effect {
    /// Every effect and its name in reports.
    pub const ALL: [(Self, &'static str); 12] = [
        (Self::Derived, "events derived by links"),
        (Self::Rejected, "appends rejected by schemas"),
        (Self::Upcast, "events read with an upcast"),
        (Self::Archived, "events archived"),
        (Self::Decrypted, "events read decrypted"),
        (Self::Erased, "events read as erased"),
        (Self::Imported, "events imported"),
        (Self::Noticed, "notices about links and schemas"),
        (Self::MasterKeyDestroyed, "master keys replaced and destroyed"),
        (Self::BelowLevel, "calls refused below their feature level"),
        (Self::TextInFile, "files with the text of unencrypted events"),
        (Self::TextInObject, "archive objects with the text of unencrypted events"),
    ];
}

/// How far a change has come.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Unsent,
    /// The change may take effect at any time.
    Sent,
    Acknowledged,
}

/// The changes that determine which answers are correct.
#[derive(Debug, Clone, Default)]
struct Changes {
    encryption: Stage,
    reject: Stage,
    upcast: Stage,
    erasures: BTreeMap<String, Stage>,
}

impl Changes {
    fn erasure(&self, stream: &str) -> Stage {
        self.erasures.get(stream).copied().unwrap_or_default()
    }
}

/// What the clients have sent and learned.
#[derive(Debug, Default)]
struct State {
    changes: Changes,
    /// The last known version of each stream that clients append to.
    versions: BTreeMap<String, u64>,
    /// Events that were first sent after an acknowledged change that refuses them, with the name of the check.
    forbidden: BTreeMap<Uuid, &'static str>,
    /// A position that the store had reached after it acknowledged `reject`.
    rejects_from: Option<u64>,
    /// The events of acknowledged imports, in order.
    imported: Vec<Uuid>,
    /// All events that reads of archives returned.
    archived: Vec<Seen>,
    running: bool,
    /// The condition that the audit waits for.
    pending: Option<String>,
    effects: BTreeMap<Effect, usize>,
    violations: BTreeSet<(&'static str, String)>,
}

/// The clients of a run, and what they have found. Does nothing in a run without a [`DataPlan`].
#[derive(Debug, Clone)]
pub struct Data {
    scenario: Rc<Scenario>,
    machines: Machines,
    history: History,
    ending: Rc<Cell<bool>>,
    state: Rc<RefCell<State>>,
}

impl Data {
    /// The clients end when `ending` is set.
    pub fn new(
        scenario: &Scenario,
        machines: &Machines,
        history: &History,
        ending: &Rc<Cell<bool>>,
    ) -> Self {
        Self {
            scenario: Rc::new(scenario.clone()),
            machines: machines.clone(),
            history: history.clone(),
            ending: Rc::clone(ending),
            state: Rc::default(),
        }
    }

    /// Starts the clients.
    pub fn start(&self, sim: &mut Sim<'_>, nodes: &[String]) {
        let Some(plan) = self.scenario.data else { return };
        self.machines.set_master_keys(&rotation::master_keys(0..1));
        let caller = |number| self.caller(HOST, nodes, number, ATTEMPT);
        let clients = [
            caller(700).append_events().boxed_local(),
            caller(701).import_events().boxed_local(),
            caller(702).change_schema(plan.schema_pause).boxed_local(),
            caller(703).encrypt_and_erase().boxed_local(),
            caller(704).link_and_archive().boxed_local(),
            caller(705).read_events().boxed_local(),
            caller(707).rotate_master_keys().boxed_local(),
        ];
        let state = Rc::clone(&self.state);
        state.borrow_mut().running = true;
        sim.client(HOST, async move {
            future::join_all(clients).await;
            // Delayed requests expire before the audit.
            tokio::time::sleep(ATTEMPT).await;
            state.borrow_mut().running = false;
            Ok(())
        });
    }

    /// Whether the faults may begin. The feature level and the first encryption rule need answers of all members, which
    /// are rare during faults. So only runs with two versions reach them during the faults.
    pub fn is_prepared(&self) -> bool {
        self.scenario.data.is_none()
            || self.scenario.versions
            || self.state.borrow().changes.encryption == Stage::Acknowledged
    }

    /// Whether all clients have ended.
    pub fn is_done(&self) -> bool {
        !self.state.borrow().running
    }

    /// The condition that the audit waits for.
    pub fn unmet_condition(&self) -> Option<String> {
        self.state.borrow().pending.clone()
    }

    /// All events that reads of archives returned.
    pub fn archived(&self) -> Vec<Seen> {
        self.state.borrow().archived.clone()
    }

    pub fn effects(&self) -> BTreeMap<Effect, usize> {
        self.state.borrow().effects.clone()
    }

    pub fn violations(&self) -> Vec<Violation> {
        let found = self.state.borrow().violations.clone();
        found.into_iter().map(|(check, what)| Violation::new(check, what)).collect()
    }

    fn caller(&self, host: &str, nodes: &[String], number: usize, timeout: Duration) -> Caller {
        let client = Client::new(host, nodes.to_vec(), self.scenario.generator_for(number as u64));
        Caller { data: self.clone(), client, number, timeout }
    }

    fn changes(&self) -> Changes {
        self.state.borrow().changes.clone()
    }

    fn count(&self, effect: Effect, number: usize) {
        *self.state.borrow_mut().effects.entry(effect).or_default() += number;
    }

    fn add_violation(&self, check: &'static str, what: String) {
        self.state.borrow_mut().violations.insert((check, what));
    }
}
