//! `reckon.v1.Keys`. The leader executes all calls; other nodes forward them.

use std::sync::Arc;

use reckon_api::v1;
use reckon_base::limits;
use reckon_engine::engine::keys::{KeyCommand, Keys, RuleTarget};
use reckon_engine::engine::{FeatureLevel, Listing, ReadError, StateReader, StreamRead};
use reckon_member::keys;
use reckon_member::keys::reports;
use reckon_requests::admission::{Admission, read_state};
use reckon_requests::leading::{Leading, Router, until};
use reckon_requests::pipeline::Pipeline;
use reckon_requests::{serve, wire};
use tonic::{Request, Status};
use v1::keys_client::KeysClient;

/// The keys service of one node.
#[derive(Debug, Clone)]
pub struct KeysService {
    admission: Arc<Admission>,
    router: Arc<Router>,
}

serve!(Keys for KeysService, control);

impl KeysService {
    /// Creates the service, and starts the background tasks for keys on the current runtime.
    pub fn new(pipeline: &Pipeline) -> Self {
        let admission = &pipeline.admission;
        keys::start(admission.node(), admission.metrics());
        Self { admission: pipeline.admission.clone(), router: pipeline.router.clone() }
    }

    async fn set_rule(
        &self,
        leading: Leading,
        request: v1::EncryptRequest,
    ) -> Result<v1::EncryptResponse, Status> {
        leading.require_level(FeatureLevel::DATA)?;
        let rule = wire::key_rule(request.rule)?;
        let (member, deadline, target) = (&leading.member, leading.deadline, rule.target.clone());
        until(deadline, keys::require_master(self.admission.node(), member)).await?;
        let changed = self.change(&leading, KeyCommand::SetRule(rule)).await?;
        let plain_events =
            read_state(member, deadline, move |reader| has_plain_events(reader, target)).await?;
        Ok(v1::EncryptResponse { changed, plain_events })
    }

    /// Executes a command, and returns whether it changed anything.
    async fn change(&self, leading: &Leading, command: KeyCommand) -> Result<bool, Status> {
        leading.require_level(FeatureLevel::DATA)?;
        let proposing = keys::propose(self.admission.node(), &leading.member, command);
        Ok(until(leading.deadline, proposing).await?.changed)
    }
}

impl KeysService {
    async fn encrypt(
        &self,
        request: Request<v1::EncryptRequest>,
    ) -> Result<v1::EncryptResponse, Status> {
        self.router
            .on_leader_since(
                FeatureLevel::DATA,
                request,
                |leading, request| self.set_rule(leading, request),
                |leader, request| async move { KeysClient::new(leader).encrypt(request).await },
            )
            .await
    }

    async fn remove_rule(
        &self,
        request: Request<v1::RemoveEncryptionRuleRequest>,
    ) -> Result<v1::RemoveEncryptionRuleResponse, Status> {
        self.router
            .on_leader_since(
                FeatureLevel::DATA,
                request,
                |leading, request| async move {
                    let command = KeyCommand::RemoveRule(wire::key_rule(request.rule)?.target);
                    Ok(v1::RemoveEncryptionRuleResponse {
                        changed: self.change(&leading, command).await?,
                    })
                },
                |leader, request| async move { KeysClient::new(leader).remove_rule(request).await },
            )
            .await
    }

    async fn list_rules(
        &self,
        request: Request<v1::ListEncryptionRulesRequest>,
    ) -> Result<v1::ListEncryptionRulesResponse, Status> {
        self.router.on_leader_since(FeatureLevel::DATA,
            request,
            |leading, request| async move { wire::key_rules_page(&request, &keys_of(&leading)?) },
            |leader, request| async move { KeysClient::new(leader).list_rules(request).await },
        ).await
    }

    async fn get(&self, request: Request<v1::GetKeyRequest>) -> Result<v1::GetKeyResponse, Status> {
        self.router.on_leader_since(FeatureLevel::DATA,
            request,
            |leading, request| async move { wire::requested_key(&request, &keys_of(&leading)?) },
            |leader, request| async move { KeysClient::new(leader).get(request).await },
        ).await
    }

    async fn list(
        &self,
        request: Request<v1::ListKeysRequest>,
    ) -> Result<v1::ListKeysResponse, Status> {
        self.router
            .on_leader_since(
                FeatureLevel::DATA,
                request,
                |leading, request| async move { wire::keys_page(&request, &keys_of(&leading)?) },
                |leader, request| async move { KeysClient::new(leader).list(request).await },
            )
            .await
    }

    async fn renew(
        &self,
        request: Request<v1::RenewKeyRequest>,
    ) -> Result<v1::RenewKeyResponse, Status> {
        self.router
            .on_leader_since(
                FeatureLevel::DATA,
                request,
                |leading, request| async move {
                    wire::check_key_name(&request.key)?;
                    let command = KeyCommand::Renew { name: request.key };
                    Ok(v1::RenewKeyResponse { changed: self.change(&leading, command).await? })
                },
                |leader, request| async move { KeysClient::new(leader).renew(request).await },
            )
            .await
    }

    async fn status(
        &self,
        request: Request<v1::KeyStatusRequest>,
    ) -> Result<v1::KeyStatusResponse, Status> {
        self.router
            .on_leader_since(
                FeatureLevel::DATA,
                request,
                |leading, _request| async move {
                    leading.require_level(FeatureLevel::DATA)?;
                    let reports = reports::collect(self.admission.node(), &leading.member).await;
                    Ok(keys::status::describe(&leading.member.reader().keys(), &reports))
                },
                |leader, request| async move { KeysClient::new(leader).status(request).await },
            )
            .await
    }

    async fn forget_location(
        &self,
        request: Request<v1::ForgetLocationRequest>,
    ) -> Result<v1::ForgetLocationResponse, Status> {
        self.router.on_leader_since(FeatureLevel::DATA,
            request,
            |leading, request| async move {
                wire::check_key_location(&request.url)?;
                let command = KeyCommand::ForgetLocation(request.url);
                Ok(v1::ForgetLocationResponse { changed: self.change(&leading, command).await? })
            },
            |leader, request| async move { KeysClient::new(leader).forget_location(request).await },
        ).await
    }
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
