//! `reckon.v1.Keys` and `Streams.Erase`. The leader executes all calls; other nodes forward them.

mod encrypt;
mod erase;

use reckon_api::{Reason, v1};
use tokio::time::{Instant, timeout_at};
use tonic::{Request, Response, Status};
use v1::keys_client::KeysClient;

pub(super) use super::wire::key_erased;
pub(super) use erase::register_location;

use super::admission::{Admission, read_state};
use super::forward::deadline_exceeded;
use super::leading::Leading;
use super::{not_decided, wire};
use crate::engine::keys::{KeyCommand, Keys, RuleTarget};
use crate::engine::{FeatureLevel, Listing, ReadError, StateReader, StreamRead};
use crate::keys::{self, KeyError, reports};
use crate::limits;

/// The keys service of one node.
#[derive(Debug, Clone)]
pub struct KeysService {
    admission: Admission,
}

impl KeysService {
    /// Creates the service, and starts the background tasks for keys on the current runtime.
    pub fn new(admission: Admission) -> Self {
        keys::start(&admission.node, &admission.metrics);
        Self { admission }
    }

    async fn set_rule(
        &self,
        leading: Leading,
        request: v1::EncryptRequest,
    ) -> Result<v1::EncryptResponse, Status> {
        leading.require_level(FeatureLevel::DATA)?;
        let rule = wire::key_rule(request.rule)?;
        let (member, deadline, target) = (&leading.member, leading.deadline, rule.target.clone());
        until(deadline, keys::require_master(&self.admission.node, member)).await?;
        let changed = self.change(&leading, KeyCommand::SetRule(rule)).await?;
        let plain_events =
            read_state(member, deadline, move |reader| has_plain_events(reader, target)).await?;
        Ok(v1::EncryptResponse { changed, plain_events })
    }

    /// Executes a command, and returns whether it changed anything.
    async fn change(&self, leading: &Leading, command: KeyCommand) -> Result<bool, Status> {
        leading.require_level(FeatureLevel::DATA)?;
        let proposing = keys::propose(&self.admission.node, &leading.member, command);
        Ok(until(leading.deadline, proposing).await?.changed)
    }
}

#[tonic::async_trait]
impl v1::keys_server::Keys for KeysService {
    async fn encrypt(
        &self,
        request: Request<v1::EncryptRequest>,
    ) -> Result<Response<v1::EncryptResponse>, Status> {
        let answer = self.admission.on_leader(
            request,
            |leading, request| self.set_rule(leading, request),
            |leader, request| async move { KeysClient::new(leader).encrypt(request).await },
        );
        self.admission.finish_call(FeatureLevel::DATA, answer.await)
    }

    async fn remove_rule(
        &self,
        request: Request<v1::RemoveEncryptionRuleRequest>,
    ) -> Result<Response<v1::RemoveEncryptionRuleResponse>, Status> {
        let answer = self.admission.on_leader(
            request,
            |leading, request| async move {
                let command = KeyCommand::RemoveRule(wire::key_rule(request.rule)?.target);
                Ok(v1::RemoveEncryptionRuleResponse {
                    changed: self.change(&leading, command).await?,
                })
            },
            |leader, request| async move { KeysClient::new(leader).remove_rule(request).await },
        );
        self.admission.finish_call(FeatureLevel::DATA, answer.await)
    }

    async fn list_rules(
        &self,
        request: Request<v1::ListEncryptionRulesRequest>,
    ) -> Result<Response<v1::ListEncryptionRulesResponse>, Status> {
        let answer = self.admission.on_leader(
            request,
            |leading, request| async move { wire::key_rules_page(&request, &keys_of(&leading)?) },
            |leader, request| async move { KeysClient::new(leader).list_rules(request).await },
        );
        self.admission.finish_call(FeatureLevel::DATA, answer.await)
    }

    async fn get(
        &self,
        request: Request<v1::GetKeyRequest>,
    ) -> Result<Response<v1::GetKeyResponse>, Status> {
        let answer = self.admission.on_leader(
            request,
            |leading, request| async move { wire::requested_key(&request, &keys_of(&leading)?) },
            |leader, request| async move { KeysClient::new(leader).get(request).await },
        );
        self.admission.finish_call(FeatureLevel::DATA, answer.await)
    }

    async fn list(
        &self,
        request: Request<v1::ListKeysRequest>,
    ) -> Result<Response<v1::ListKeysResponse>, Status> {
        let answer = self.admission.on_leader(
            request,
            |leading, request| async move { wire::keys_page(&request, &keys_of(&leading)?) },
            |leader, request| async move { KeysClient::new(leader).list(request).await },
        );
        self.admission.finish_call(FeatureLevel::DATA, answer.await)
    }

    async fn renew(
        &self,
        request: Request<v1::RenewKeyRequest>,
    ) -> Result<Response<v1::RenewKeyResponse>, Status> {
        let answer = self.admission.on_leader(
            request,
            |leading, request| async move {
                wire::check_key_name(&request.key)?;
                let command = KeyCommand::Renew { name: request.key };
                Ok(v1::RenewKeyResponse { changed: self.change(&leading, command).await? })
            },
            |leader, request| async move { KeysClient::new(leader).renew(request).await },
        );
        self.admission.finish_call(FeatureLevel::DATA, answer.await)
    }

    async fn status(
        &self,
        request: Request<v1::KeyStatusRequest>,
    ) -> Result<Response<v1::KeyStatusResponse>, Status> {
        let answer = self.admission.on_leader(
            request,
            |leading, _request| async move {
                leading.require_level(FeatureLevel::DATA)?;
                let reports = reports::collect(&self.admission.node, &leading.member).await;
                Ok(keys::status::describe(&leading.member.reader().keys(), &reports))
            },
            |leader, request| async move { KeysClient::new(leader).status(request).await },
        );
        self.admission.finish_call(FeatureLevel::DATA, answer.await)
    }

    async fn forget_location(
        &self,
        request: Request<v1::ForgetLocationRequest>,
    ) -> Result<Response<v1::ForgetLocationResponse>, Status> {
        let answer = self.admission.on_leader(
            request,
            |leading, request| async move {
                wire::check_key_location(&request.url)?;
                let command = KeyCommand::ForgetLocation(request.url);
                Ok(v1::ForgetLocationResponse { changed: self.change(&leading, command).await? })
            },
            |leader, request| async move { KeysClient::new(leader).forget_location(request).await },
        );
        self.admission.finish_call(FeatureLevel::DATA, answer.await)
    }
}

impl From<KeyError> for Status {
    fn from(error: KeyError) -> Self {
        match error {
            KeyError::Propose(error) => not_decided(&error),
            KeyError::Refused(refusal) => wire::refusal_status(&refusal),
            KeyError::Unavailable(_) | KeyError::NoCommonMaster(_) => {
                Reason::KeyUnavailable.plain(error.to_string())
            }
            KeyError::Outcome => wire::outcome_mismatch(),
        }
    }
}

/// Waits for a change of the keys until the deadline. The work is boxed, so that it does not enlarge every append.
fn until<T>(
    deadline: Instant,
    work: impl Future<Output = Result<T, KeyError>>,
) -> impl Future<Output = Result<T, Status>> {
    let work = Box::pin(timeout_at(deadline, work));
    async move { work.await.map_err(|_elapsed| deadline_exceeded())?.map_err(Status::from) }
}

fn keys_of(leading: &Leading) -> Result<Keys, Status> {
    leading.require_level(FeatureLevel::DATA).map(|()| leading.member.reader().keys())
}

/// Whether one of the first streams of a rule begins with a plain event.
fn has_plain_events(reader: &StateReader, target: RuleTarget) -> Result<bool, ReadError> {
    let reader = reader.without_decryption();
    let streams = match target {
        RuleTarget::Stream(stream_id) => vec![stream_id],
        RuleTarget::Prefix(prefix) => {
            let streams_max = limits::KEY_RULE_EXAMINED_STREAMS_MAX;
            let page = reader.list_streams(&Listing {
                prefix: &prefix,
                streams_max,
                ..Listing::default()
            })?;
            page.streams.into_iter().map(|stream| stream.stream_id).collect()
        }
    };
    for stream_id in &streams {
        let page =
            reader.read_stream(&StreamRead { events_max: 1, ..StreamRead::of(stream_id) })?;
        if page.events.iter().any(|event| event.event().key_id.is_none()) {
            return Ok(true);
        }
    }
    Ok(false)
}
