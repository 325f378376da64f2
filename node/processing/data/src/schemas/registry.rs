//! The compiled schemas of one node. They are found by the digests of their definitions, so no entry becomes stale.

use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use reckon_base::limits;
use reckon_base::offload::Offload;
use reckon_base::opaque::Opaque;
use reckon_engine::engine::schemas::{SchemaType, SchemaVersion, Schemas};
use reckon_engine::event::EventView;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::cache::Cache;
use super::compiled::{Checks, Upcasts};
use super::error::{DefinitionError, Violation};

type Digest = [u8; 32];
/// The numbers and digests of all versions of a type.
type Versions = Vec<(u32, Digest)>;

/// Compiles definitions on their first use. Cheap to clone; clones share the caches.
#[derive(Debug, Clone)]
pub struct Registry(Opaque<Shared>);

#[derive(Debug)]
struct Shared {
    checks: RwLock<Cache<Digest, Checks>>,
    upcasts: RwLock<Cache<Versions, Upcasts>>,
    slots: Arc<Semaphore>,
    last_log: Mutex<Option<Instant>>,
}

impl Registry {
    /// `memory_limit` is that of the node in bytes, if it is known.
    pub fn new(memory_limit: Option<u64>) -> Self {
        let share = memory_limit.unwrap_or(0) / limits::SCHEMA_CACHE_MEMORY_DIVISOR;
        let bytes = usize::try_from(share).unwrap_or(0).max(limits::SCHEMA_CACHE_BYTES_MIN);
        Self(Opaque::new(Shared {
            checks: RwLock::new(Cache::new(bytes)),
            upcasts: RwLock::new(Cache::new(bytes)),
            slots: Arc::new(Semaphore::new(limits::VALIDATIONS_MAX)),
            last_log: Mutex::default(),
        }))
    }

    /// Runs blocking work in one of few slots, so that costly schemas cannot occupy the threads that reads need.
    pub async fn run<T, F>(&self, offload: &Offload, work: F) -> T
    where
        F: FnOnce(&Self) -> T + Send + 'static,
        T: Send + 'static,
    {
        let slot =
            Arc::clone(&self.0.slots).acquire_owned().await.expect("the semaphore is never closed");
        let registry = self.clone();
        let running = offload.run(move || {
            let result = work(&registry);
            drop(slot);
            result
        });
        running.await
    }

    /// Blocks. Checks that the current version of a type and all its upcasts compile.
    pub fn compile(&self, schema: &SchemaType) -> Result<(), DefinitionError> {
        if let Some((_, current)) = schema.versions.last_key_value() {
            self.checks(current)?;
        }
        Upcasts::compile(schema).1.map_or(Ok(()), Err)
    }

    /// Blocks. Validates an event by its own version, and returns the first violation.
    pub fn validate(
        &self,
        schema: &SchemaType,
        stream_id: &str,
        event: &EventView<'_>,
    ) -> Result<(), Violation> {
        let Some(version) = schema.versions.get(&event.schema_version) else {
            let message =
                format!("the version is not registered; the current one is {}", schema.current());
            return Err(Violation::new("", &message));
        };
        let checks = self.checks(version).map_err(|error| {
            Violation::new("", &format!("this node cannot compile the schema: {error}"))
        })?;
        checks.validate(stream_id, event)
    }

    /// Blocks. Returns the upcasts of a type; `None` if it has no schema. A step that does not compile is absent.
    pub fn upcasts(&self, schemas: &Schemas, event_type: &str) -> Option<Arc<Upcasts>> {
        let schema = schemas.get(event_type)?;
        let key: Versions =
            schema.versions.iter().map(|(number, version)| (*number, version.digest)).collect();
        if let Some(known) = self.0.upcasts.read().get(&key) {
            return Some(known);
        }
        let (upcasts, failure) = Upcasts::compile(schema);
        if let Some(error) = failure {
            tracing::warn!(event_type, %error, "an upcast step cannot be compiled, so its upcasts fail");
        }
        let bytes = upcasts.memory_bytes() + 2 * size_of_val(key.as_slice());
        Some(self.0.upcasts.write().insert(key, upcasts, bytes))
    }

    pub(super) fn cached_checks(&self, version: &SchemaVersion) -> Option<Arc<Checks>> {
        self.0.checks.read().get(&version.digest)
    }

    fn checks(&self, version: &SchemaVersion) -> Result<Arc<Checks>, DefinitionError> {
        if let Some(known) = self.cached_checks(version) {
            return Ok(known);
        }
        let checks = Checks::compile(&version.definition)?;
        let bytes = checks.memory_bytes();
        Ok(self.0.checks.write().insert(version.digest, checks, bytes))
    }

    /// Logs that an event violates its schema, unless another one was logged recently.
    pub(super) fn log_violation(&self, event: &EventView<'_>) {
        let mut last = self.0.last_log.lock();
        if last.is_some_and(|last| last.elapsed() < limits::VIOLATION_LOG_INTERVAL) {
            return;
        }
        *last = Some(Instant::now());
        tracing::warn!(
            event_type = event.event_type,
            schema_version = event.schema_version,
            event_id = %event.event_id,
            "an event violates its schema; `reckon schema validate` shows why"
        );
    }
}
