//! The stores of a gateway, by their names.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::RwLock;
use reckon_api::connect::tls::Tls;
use reckon_api::{Reason, v1};
use tonic::Status;

use crate::limits::NAME_BYTES_MAX;
use crate::link::Link;
use crate::target::{Connections, Target, unreachable};

/// The current stores. Cheap to clone: clones share them.
#[derive(Debug, Clone, Default)]
pub struct Directory {
    stores: Arc<RwLock<BTreeMap<String, Arc<Listed>>>>,
}

/// A store, as its source describes it.
#[derive(Debug, Clone)]
pub struct Entry {
    /// What is known without asking the store: its name, its creation, its configuration, and the Kubernetes nodes of
    /// its members.
    pub known: v1::Store,
    /// How to connect, or why calls are refused.
    pub access: Result<Access, Status>,
    /// A list of stores sends only tokens with this audience to the store. `None`: all tokens.
    pub audience: Option<String>,
    /// The store may accept callers without credentials.
    pub is_open: bool,
}

/// How the gateway connects to a store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Access {
    pub endpoints: Vec<String>,
    pub trust: Trust,
    /// The name in the certificates of the nodes. `None`: the host of the endpoint.
    pub server_name: Option<String>,
}

/// The authorities that the certificates of a store's nodes must come from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Trust {
    /// The gateway connects without TLS.
    PlainText,
    System,
    File(PathBuf),
    Pem(String),
}

#[derive(Debug)]
pub struct Listed {
    pub entry: Entry,
    /// For the calls of the registry. The links of clients share its target.
    pub link: Result<Arc<Link>, Status>,
    connections: Connections,
}

impl Directory {
    /// Replaces all stores. The open calls of a store end if it is removed, refused, or has other endpoints: its name
    /// may then stand for another store.
    pub fn replace(&self, entries: impl IntoIterator<Item = Entry>) {
        let mut stores = self.stores.write();
        let mut before = std::mem::take(&mut *stores);
        for entry in entries {
            let name = entry.known.name.clone();
            let is_same =
                before.get(&name).is_some_and(|it| it.entry.endpoints() == entry.endpoints());
            let continued = is_same.then(|| before.remove(&name)).flatten();
            stores.insert(name, Arc::new(Listed::new(entry, continued.as_deref())));
        }
        for ended in before.values() {
            ended.connections.close();
        }
    }

    pub(crate) fn find(&self, name: &str) -> Result<Arc<Listed>, Status> {
        self.stores.read().get(name).cloned().ok_or_else(|| {
            let name: String = name.chars().take(NAME_BYTES_MAX).collect();
            let message = format!(
                "the gateway has no store `{name}`; on Kubernetes, names are <store>.<namespace>"
            );
            Reason::StoreNotFound.status(message, [("store", name)])
        })
    }

    /// All stores, in the order of their names.
    pub(crate) fn all(&self) -> Vec<Arc<Listed>> {
        self.stores.read().values().cloned().collect()
    }
}

impl Entry {
    fn endpoints(&self) -> Option<BTreeSet<&String>> {
        self.access.as_ref().ok().map(|access| access.endpoints.iter().collect())
    }
}

impl Listed {
    /// `before`: the same store until now. With the same access, later calls also use its connections.
    fn new(entry: Entry, before: Option<&Self>) -> Self {
        let connections = before.map_or_default(|it| it.connections.clone());
        let link = entry.access.as_ref().map_err(Status::clone).and_then(|access| {
            if let Some(same) =
                before.filter(|it| it.entry.access.as_ref().is_ok_and(|it| it == access))
            {
                return same.link.clone();
            }
            let name = &entry.known.name;
            let target = access.target(name).map_err(|cause| unreachable(name, &cause))?;
            Ok(Link::new(Arc::new(target.with_connections(connections.clone()))))
        });
        Self { entry, link, connections }
    }
}

impl Access {
    /// Reads the authorities, and checks the endpoints.
    pub(crate) fn target(&self, name: &str) -> Result<Target, String> {
        let tls = match &self.trust {
            Trust::PlainText => None,
            Trust::System => Some(Ok(Tls::system())),
            Trust::File(path) => Some(Tls::from_file(path)),
            Trust::Pem(pem) => Some(Tls::new(pem.as_bytes())),
        };
        let named = tls.map(|tls| match &self.server_name {
            Some(name) => tls?.with_server_name(name),
            None => tls,
        });
        let tls = named.transpose().map_err(|error| error.to_string())?;
        Target::new(name, &self.endpoints, tls).map_err(|error| error.to_string())
    }
}
