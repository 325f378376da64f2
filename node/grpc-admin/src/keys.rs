//! `reckon.v1.Keys`. The leader executes all calls; other nodes forward them.

use std::sync::Arc;

use reckon_api::v1;
use reckon_base::limits;
use reckon_engine::engine::keys::{KeyCommand, Keys, RuleTarget};
use reckon_engine::engine::{FeatureLevel, Listing, ReadError, StateReader, StreamRead};
use reckon_member::keys::{self, reports};
use reckon_requests::admission::{Admission, read_state};
use reckon_requests::leading::{Leading, Router, until};
use reckon_requests::pipeline::Pipeline;
use reckon_requests::{leader_handlers, serve, wire};
use tonic::Status;
use v1::keys_client::KeysClient;

/// The keys service of one node.
#[derive(Debug, Clone)]
pub struct KeysService {
    admission: Arc<Admission>,
    router: Arc<Router>,
}

serve!(Keys for KeysService, control);

leader_handlers! {
    KeysService, via KeysClient::new, since FeatureLevel::DATA, |this, leading, request|;
    encrypt(EncryptRequest) -> EncryptResponse => this.set_rule(leading, request).await;
    remove_rule(RemoveEncryptionRuleRequest) -> RemoveEncryptionRuleResponse => {
        let command = KeyCommand::RemoveRule(wire::key_rule(request.rule)?.target);
        Ok(v1::RemoveEncryptionRuleResponse {
            changed: this.change(&leading, command).await?,
        })
    };
    list_rules(ListEncryptionRulesRequest) -> ListEncryptionRulesResponse
        => wire::key_rules_page(&request, &keys_of(&leading)?);
    get(GetKeyRequest) -> GetKeyResponse => wire::requested_key(&request, &keys_of(&leading)?);
    list(ListKeysRequest) -> ListKeysResponse => wire::keys_page(&request, &keys_of(&leading)?);
    renew(RenewKeyRequest) -> RenewKeyResponse => {
        wire::check_key_name(&request.key)?;
        let command = KeyCommand::Renew { name: request.key };
        Ok(v1::RenewKeyResponse { changed: this.change(&leading, command).await? })
    };
    status(KeyStatusRequest) -> KeyStatusResponse => {
        leading.require_level(FeatureLevel::DATA)?;
        let reports = reports::collect(this.admission.node(), &leading.member).await;
        Ok(keys::status::describe(&leading.member.reader().keys(), &reports))
    };
    forget_location(ForgetLocationRequest) -> ForgetLocationResponse => {
        wire::check_key_location(&request.url)?;
        let command = KeyCommand::ForgetLocation(request.url);
        Ok(v1::ForgetLocationResponse { changed: this.change(&leading, command).await? })
    };
}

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
