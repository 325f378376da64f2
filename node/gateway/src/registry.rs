//! `reckon.v1.Registry`. Each store decides whether the caller may see it.
//!
//! The owner of a store can read the tokens that the store receives. So a list sends a token only to the stores that
//! its audiences name.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;

use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, StreamExt as _};
use reckon_api::v1::cluster_client::ClusterClient;
use reckon_api::{Reason, v1};
use tokio::time::{Instant, timeout};
use tonic::metadata::AsciiMetadataValue;
use tonic::{Code, Request, Response, Status};

use crate::BINARY_TOKEN_HEADER;
use crate::answer::TokenOwner;
use crate::directory::{Directory, Listed};
use crate::limits;
use crate::target::unreachable;

const AUTHORIZATION: &str = "authorization";

#[derive(Debug)]
pub struct Registry {
    directory: Directory,
}

impl Registry {
    pub const fn new(directory: Directory) -> Self {
        Self { directory }
    }

    fn listing<T>(&self, request: &Request<T>, kubernetes_node: &str) -> Result<Listing, Status> {
        let token = token_of(request)?;
        let text =
            token.as_ref().and_then(|header| header.to_str().ok()?.split_whitespace().nth(1));
        Ok(Listing {
            directory: self.directory.clone(),
            audiences: text.map_or_default(reckon_security::jwt::audiences),
            token,
            kubernetes_node: kubernetes_node.to_owned(),
            refusing: BTreeSet::new(),
        })
    }
}

#[tonic::async_trait]
impl v1::registry_server::Registry for Registry {
    type WatchStream = BoxStream<'static, Result<v1::WatchStoresResponse, Status>>;

    async fn list(
        &self,
        request: Request<v1::ListStoresRequest>,
    ) -> Result<Response<v1::ListStoresResponse>, Status> {
        self.listing(&request, &request.get_ref().kubernetes_node)?.list().await.map(Response::new)
    }

    async fn describe(
        &self,
        request: Request<v1::DescribeStoreRequest>,
    ) -> Result<Response<v1::DescribeStoreResponse>, Status> {
        let listed = self.directory.find(&request.get_ref().name)?;
        let store = Some(ask(listed, token_of(&request)?).await?);
        Ok(Response::new(v1::DescribeStoreResponse { store }))
    }

    async fn watch(
        &self,
        request: Request<v1::WatchStoresRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let listing = self.listing(&request, &request.get_ref().kubernetes_node)?;
        let lists = stream::try_unfold((listing, None), |(mut listing, sent)| async move {
            let list = match sent {
                Some(sent) => listing.next_list(&sent).await?,
                None => listing.list().await?,
            };
            Ok(Some((v1::WatchStoresResponse { list: Some(list.clone()) }, (listing, Some(list)))))
        });
        Ok(Response::new(lists.boxed()))
    }
}

/// The stores as one caller sees them.
struct Listing {
    directory: Directory,
    token: Option<AsciiMetadataValue>,
    /// Not verified: they only select the stores that verify the token.
    audiences: Vec<String>,
    kubernetes_node: String,
    /// The stores that are not asked again for now.
    refusing: BTreeSet<String>,
}

impl Listing {
    async fn list(&mut self) -> Result<v1::ListStoresResponse, Status> {
        let questions: Vec<_> =
            self.directory.all().into_iter().filter_map(|it| self.question(it)).collect();
        let answers: Vec<_> =
            stream::iter(questions).buffered(limits::DESCRIBING_MAX).collect().await;
        let mut list = v1::ListStoresResponse::default();
        for (name, is_named, answer) in answers {
            match answer {
                Ok(store) => list.stores.push(store),
                Err(status) if Reason::of(&status) == Some(Reason::Expired) => return Err(status),
                Err(status) => {
                    let is_hidden = match status.code() {
                        Code::PermissionDenied | Code::NotFound => true,
                        Code::Unauthenticated => {
                            !is_named && Reason::of(&status) != Some(Reason::TlsRequired)
                        }
                        _ => false,
                    };
                    if is_hidden {
                        self.refusing.insert(name);
                    } else {
                        list.problems.push(format!("{name}: {}", status.message()));
                    }
                }
            }
        }
        Ok(list)
    }

    /// Waits until the list differs from `sent`, or must be repeated.
    async fn next_list(
        &mut self,
        sent: &v1::ListStoresResponse,
    ) -> Result<v1::ListStoresResponse, Status> {
        let repeat_at = Instant::now() + limits::WATCH_REPEAT_INTERVAL;
        loop {
            tokio::time::sleep(limits::WATCH_INTERVAL).await;
            let is_due = Instant::now() >= repeat_at;
            if is_due {
                self.refusing.clear();
            }
            let list = self.list().await?;
            if is_due || list != *sent {
                self.refusing.clear();
                return Ok(list);
            }
        }
    }

    /// The call to a store that the caller may be allowed to see. Its result has the store's name, and whether the token
    /// names the store.
    fn question(
        &self,
        listed: Arc<Listed>,
    ) -> Option<impl Future<Output = (String, bool, Result<v1::Store, Status>)> + use<>> {
        let (entry, machine) = (&listed.entry, &self.kubernetes_node);
        let name = entry.known.name.clone();
        let is_there = machine.is_empty()
            || entry.known.members.iter().any(|it| it.kubernetes_node == *machine);
        let is_named = entry.audience.as_ref().is_some_and(|it| self.audiences.contains(it));
        let token = self.token.clone().filter(|_| is_named || entry.audience.is_none());
        let is_asked =
            is_there && (token.is_some() || entry.is_open) && !self.refusing.contains(&name);
        is_asked.then(|| ask(listed, token).map(move |answer| (name, is_named, answer)))
    }
}

/// Refuses a binary token, which would otherwise count as none.
fn token_of<T>(request: &Request<T>) -> Result<Option<AsciiMetadataValue>, Status> {
    if request.metadata().contains_key(BINARY_TOKEN_HEADER) {
        let message = format!("the registry needs the text form of a token in `{AUTHORIZATION}`");
        return Err(Reason::InvalidArgument.status(message, [("field", BINARY_TOKEN_HEADER)]));
    }
    Ok(request.metadata().get(AUTHORIZATION).cloned())
}

/// Asks a node of a store for its status, which needs no quorum.
async fn ask(listed: Arc<Listed>, token: Option<AsciiMetadataValue>) -> Result<v1::Store, Status> {
    let link = listed.link.clone()?;
    let channel = tower::service_fn(move |request| {
        let link = Arc::clone(&link);
        async move { Ok::<_, Infallible>(link.pass(request, TokenOwner::Caller).await) }.boxed()
    });
    let mut request = Request::new(v1::StatusRequest {});
    if let Some(token) = token {
        request.metadata_mut().insert(AUTHORIZATION, token);
    }
    let known = &listed.entry.known;
    let answer =
        timeout(limits::DESCRIBE_TIMEOUT, ClusterClient::new(channel).status(request)).await;
    Ok(complete(
        known,
        answer.map_err(|_| unreachable(&known.name, "no answer in time"))??.into_inner(),
    ))
}

fn complete(known: &v1::Store, status: v1::StatusResponse) -> v1::Store {
    let describe = |member: v1::Member| {
        let placed = known.members.iter().find(|it| it.node_id == member.node_id);
        let kubernetes_node = placed.map_or_default(|it| it.kubernetes_node.clone());
        let v1::Member { node_id, name, voter, leader, .. } = member;
        v1::StoreMember { node_id, name, voter, leader, kubernetes_node }
    };
    let members = status.membership.unwrap_or_default().members;
    // Only a leader knows the ages. It stays the leader after it has lost its quorum.
    let voters = || members.iter().filter(|member| member.voter);
    let answers =
        |it: &&v1::Member| it.last_ack_age_ms.is_some_and(|age| age < limits::MEMBER_SILENCE_MS);
    let has_quorum = status.leader_id != status.node_id
        || voters().filter(answers).count() > voters().count() / 2;
    v1::Store {
        cluster_id: status.cluster_id,
        version: status.version,
        ready: status.ready && status.leader_id != 0 && has_quorum,
        members: members.into_iter().map(describe).collect(),
        ..known.clone()
    }
}
