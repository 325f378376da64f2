//! `kubectl reckon plan` and `kubectl reckon approve`: shows and approves the operator's remediation plan.
//!
//! The *nonce* of a plan identifies it. An approval names the nonce, so it cannot apply to another plan.

use kube::api::{Api, ApiResource, DynamicObject, Patch, PatchParams};
use reckon_crds::EventStore;
use serde_json::{Map, Value, json};

use super::target::Store;
use crate::failure::Failure;
use crate::output::{self, Output};

/// Show the remediation plan that waits for approval, and what would be lost.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  kubectl reckon orders plan
  kubectl reckon orders plan --output json | jq -r .remediation.nonce")]
pub struct Plan {}

/// Approve the remediation plan that has this nonce.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  kubectl reckon orders approve 5f1c9a")]
pub struct Approve {
    /// The nonce of the plan, as `kubectl reckon plan` shows it. Each plan has another nonce.
    #[arg(value_name = "NONCE")]
    nonce: String,
}

impl Plan {
    pub async fn run(self, store: &Store, output: &mut Output) -> Result<(), Failure> {
        let object = read_event_store(store).await?;
        let plan = waiting_plan(&object);
        if output.is_json() {
            return output.json(&json!({ "remediation": plan }));
        }
        print(store, plan, approved_nonce(&object), output)
    }
}

impl Approve {
    #[cfg(test)]
    pub fn of(nonce: &str) -> Self {
        Self { nonce: nonce.to_owned() }
    }

    /// Fails unless this nonce belongs to the plan that waits for approval.
    pub async fn run(self, store: &Store, output: &mut Output) -> Result<(), Failure> {
        let object = read_event_store(store).await?;
        check_nonce(store, &object, &self.nonce)?;
        let change = json!({ "spec": { "remediation": { "approve": self.nonce } } });
        let patched = stores(store)
            .patch(&store.name, &PatchParams::default(), &Patch::Merge(&change))
            .await
            .map_err(Failure::cluster("the approval"))?;
        // The API server silently drops fields that the definition of `EventStore` does not have.
        if approved_nonce(&patched) != Some(&self.nonce) {
            return Err(refused(
                "the API server dropped spec.remediation.approve: its definition of EventStore \
                 is older than this program"
                    .to_owned(),
            ));
        }
        if output.is_json() {
            return output.json(&json!({ "approved": self.nonce }));
        }
        output.line(&format!("plan {} of the EventStore {} is approved", self.nonce, store.name))
    }
}

/// The API of the resource without its type, because a newer operator may publish fields that this program does not
/// have.
pub fn stores(store: &Store) -> Api<DynamicObject> {
    let resource = ApiResource::erase::<EventStore>(&());
    Api::namespaced_with(store.client.clone(), &store.namespace, &resource)
}

async fn read_event_store(store: &Store) -> Result<DynamicObject, Failure> {
    stores(store).get(&store.name).await.map_err(Failure::cluster("the EventStore"))
}

fn waiting_plan(object: &DynamicObject) -> Option<&Map<String, Value>> {
    object.data.pointer("/status/remediation")?.as_object().filter(|plan| !plan.is_empty())
}

fn approved_nonce(object: &DynamicObject) -> Option<&str> {
    object.data.pointer("/spec/remediation/approve")?.as_str()
}

fn plan_nonce(plan: &Map<String, Value>) -> Option<&str> {
    plan.get("nonce")?.as_str().filter(|nonce| !nonce.is_empty())
}

fn check_nonce(store: &Store, object: &DynamicObject, given: &str) -> Result<(), Failure> {
    let name = &store.name;
    match waiting_plan(object).and_then(plan_nonce) {
        Some(current) if current == given => Ok(()),
        Some(current) => Err(refused(format!(
            "the plan of the EventStore {name} has the nonce {current}, not {given}: it may have changed, \
             so show it again with `kubectl reckon plan`"
        ))),
        None => {
            Err(refused(format!("the EventStore {name} has no plan that waits for an approval")))
        }
    }
}

fn refused(message: String) -> Failure {
    Failure::Cluster { message, retryable: false }
}

fn print(
    store: &Store,
    plan: Option<&Map<String, Value>>,
    approved: Option<&str>,
    output: &mut Output,
) -> Result<(), Failure> {
    let name = &store.name;
    let Some(plan) = plan else {
        return output
            .line(&format!("the EventStore {name} has no plan that waits for an approval"));
    };
    let text = |key: &str| plan.get(key).and_then(Value::as_str).unwrap_or_default();
    let kind = if text("type").is_empty() { "unnamed" } else { text("type") };
    output.line(&format!("plan for the EventStore {name}: {}", output::escape_control(kind)))?;
    if !text("summary").is_empty() {
        output.line(&format!("  {}", output::escape_control(text("summary"))))?;
    }
    for (key, value) in plan {
        if !["type", "nonce", "summary"].contains(&key.as_str()) {
            print_field(key, value, 1, output)?;
        }
    }
    match plan_nonce(plan) {
        None => output.line("the plan has no nonce, so it cannot be approved"),
        Some(nonce) if approved == Some(nonce) => output.line(&format!(
            "the plan is approved with the nonce {}",
            output::escape_control(nonce)
        )),
        Some(nonce) => output.line(&format!(
            "approve it with: kubectl reckon --namespace {} {name} approve {}",
            store.namespace,
            output::escape_control(nonce)
        )),
    }
}

/// Prints a field of a plan, with one value per line and nested fields indented. The API server limits the depth of
/// objects.
fn print_field(key: &str, value: &Value, depth: usize, output: &mut Output) -> Result<(), Failure> {
    let margin = "  ".repeat(depth);
    let key = output::escape_control(key);
    match value {
        Value::Object(fields) => {
            output.line(&format!("{margin}{key}:"))?;
            fields.iter().try_for_each(|(key, value)| print_field(key, value, depth + 1, output))
        }
        Value::Array(items) => {
            output.line(&format!("{margin}{key}:"))?;
            for item in items {
                match item {
                    Value::Object(fields) => {
                        let fields: Vec<_> = fields
                            .iter()
                            .map(|(key, value)| format!("{key}={}", format_value(value)))
                            .collect();
                        output.line(&format!(
                            "{margin}  - {}",
                            output::escape_control(&fields.join(" "))
                        ))?;
                    }
                    other => {
                        output.line(&format!(
                            "{margin}  - {}",
                            output::escape_control(&format_value(other))
                        ))?;
                    }
                }
            }
            Ok(())
        }
        other => {
            output.line(&format!("{margin}{key}: {}", output::escape_control(&format_value(other))))
        }
    }
}

fn format_value(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
