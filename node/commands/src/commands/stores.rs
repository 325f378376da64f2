//! `reckon stores`: the stores behind a gateway.

use futures::StreamExt as _;
use reckon_api::client::Error;
use reckon_api::{Client, v1};
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::output::words::role_name;
use crate::output::{Output, print_status_line, time};

/// List, describe or watch the stores behind a gateway.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The endpoint must be a gateway. You see the stores in which you have the right cluster/read. A list has
only those that an audience of your token names, and those that need no credentials.

Examples:
  reckon stores -e events.example.com:443 --token-file support.token
  reckon stores orders.shop --output json
  reckon stores --node worker-3 --watch")]
pub struct Stores {
    /// Describe this store, with its members.
    #[arg(conflicts_with_all = ["node", "watch"])]
    name: Option<String>,
    /// Only the stores with a member on this Kubernetes node.
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    node: Option<String>,
    /// Print the list again after each change, until interrupted.
    #[arg(long)]
    pub(super) watch: bool,
}

impl Stores {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        if let Some(name) = self.name {
            let answer =
                client.describe_store(v1::DescribeStoreRequest { name }).await.map_err(explain)?;
            return print_store(&answer.store.unwrap_or_default(), output);
        }
        let kubernetes_node = self.node.unwrap_or_default();
        if !self.watch {
            let list = client
                .list_stores(v1::ListStoresRequest { kubernetes_node })
                .await
                .map_err(explain)?;
            print_list(&list, output)?;
            output.flush()?;
            if list.problems.is_empty() {
                return Ok(());
            }
            return Err(Failure::Finding {
                message: "the list is not complete".to_owned(),
                hint: "repeat the command, or name one store",
            });
        }
        let (mut lists, mut shown) =
            (client.watch_stores(v1::WatchStoresRequest { kubernetes_node }), None);
        while let Some(next) = lists.next().await {
            match next {
                Ok(list) if shown.as_ref() == Some(&list) => {}
                Ok(list) => print_list(shown.insert(list), output)?,
                Err(error) if error.retryable() && shown.is_some() => {
                    print_status_line(&format!("waiting for the gateway: {error}"));
                }
                Err(error) => return Err(explain(error)),
            }
            output.flush()?;
        }
        Ok(())
    }
}

/// A node does not implement the registry, and gives no reason.
fn explain(error: Error) -> Failure {
    if !matches!(error, Error::Refused { reason: None, .. }) {
        return error.into();
    }
    Failure::Hinted { source: Box::new(error), hint: "only a gateway lists stores".to_owned() }
}

fn print_list(list: &v1::ListStoresResponse, output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        let stores: Vec<_> = list.stores.iter().map(to_json).collect();
        output.json(&json!({ "stores": stores, "problems": list.problems }))?;
    } else {
        print_table(&list.stores, output)?;
    }
    if list.stores.is_empty() && list.problems.is_empty() {
        output.notice("the list has only stores that your token names as an audience, and where it has cluster/read")?;
    }
    output.notices(list.problems.iter().map(|problem| format!("the list lacks {problem}")))
}

fn print_table(stores: &[v1::Store], output: &mut Output) -> Result<(), Failure> {
    let rows = stores.iter().map(|store| {
        let leader = store.members.iter().find(|member| member.leader);
        vec![
            store.name.clone(),
            if store.ready { "yes" } else { "no" }.to_owned(),
            store.members.len().to_string(),
            leader.map_or("-", |leader| &leader.name).to_owned(),
            store.version.clone(),
            if store.created_us == 0 { "-".to_owned() } else { time(store.created_us) },
        ]
    });
    output.table(&["STORE", "READY", "MEMBERS", "LEADER", "VERSION", "CREATED"], &["MEMBERS"], rows)
}

fn print_store(store: &v1::Store, output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        return output.json(&to_json(store));
    }
    print_table(std::slice::from_ref(store), output)?;
    output.line("")?;
    let rows = store.members.iter().map(|member| {
        let node = if member.kubernetes_node.is_empty() { "-" } else { &member.kubernetes_node };
        vec![
            member.node_id.to_string(),
            member.name.clone(),
            role(member).to_owned(),
            node.to_owned(),
        ]
    });
    output.table(&["NODE", "NAME", "ROLE", "KUBERNETES NODE"], &["NODE"], rows)?;
    if store.configuration.is_empty() {
        return Ok(());
    }
    output.line("")?;
    output.line(&format!("configuration: {}", store.configuration))
}

fn to_json(store: &v1::Store) -> Value {
    let describe = |it: &v1::StoreMember| json!({ "node_id": it.node_id, "name": it.name, "role": role(it), "kubernetes_node": it.kubernetes_node });
    json!({
        "name": store.name,
        "cluster_id": store.cluster_id,
        "version": store.version,
        "ready": store.ready,
        "members": store.members.iter().map(describe).collect::<Vec<_>>(),
        "created_us": (store.created_us > 0).then_some(store.created_us),
        "configuration": serde_json::from_str::<Value>(&store.configuration).ok(),
    })
}

const fn role(member: &v1::StoreMember) -> &'static str {
    role_name(member.leader, member.voter)
}
