//! `reckon.v1.Keys`. The leader executes all calls; other nodes forward them.

use std::sync::Arc;

use reckon_api::v1;
use reckon_base::limits;
use reckon_engine::engine::FeatureLevel;
use reckon_engine::engine::keys::{KeyCommand, KeyLookUp as _, KeyRule, Keys, RuleTarget};
use reckon_member::keys::status::{LocationProblem, check_location};
use reckon_member::keys::{self, reports};
use reckon_requests::admission::{Admission, read_state};
use reckon_requests::leading::{Leading, Router, until};
use reckon_requests::pipeline::Pipeline;
use reckon_requests::{leader_handlers, serve, wire};
use reckon_retention::archive::Archiver;
use reckon_retention::uncovered::{Search, Wanted};
use tokio::time::Instant;
use tonic::Status;

use crate::backups::location;

/// The keys service of one node.
#[derive(Debug, Clone)]
pub struct KeysService {
    admission: Arc<Admission>,
    router: Arc<Router>,
    archiver: Archiver,
}

serve!(Keys for KeysService, control);

leader_handlers! {
    KeysService, since FeatureLevel::DATA, |this, leading, request|;
    encrypt(EncryptRequest) -> EncryptResponse => this.set_rule(leading, request).await;
    examine_rule(ExamineEncryptionRuleRequest) -> ExamineEncryptionRuleResponse => {
        let (keys, rule) = (keys_of(&leading)?, wire::key_rule(request.rule)?);
        wire::check_new_key_rule(&rule.target, &keys)?;
        Ok(v1::ExamineEncryptionRuleResponse {
            replaced_key: find_replaced_key(&keys, &rule).unwrap_or_default(),
            uncovered: this.find_plain_data(&leading, rule.target).await,
        })
    };
    remove_rule(RemoveEncryptionRuleRequest) -> RemoveEncryptionRuleResponse => {
        let command = KeyCommand::RemoveRule(wire::key_rule(request.rule)?.target);
        Ok(v1::RemoveEncryptionRuleResponse {
            changed: this.change(&leading, command).await?,
        })
    };
    list_rules(ListEncryptionRulesRequest) -> ListEncryptionRulesResponse
        => wire::key_rules_page(&request, &keys_of(&leading)?);
    get(GetKeyRequest) -> GetKeyResponse => get_key(&leading, &request).await;
    list(ListKeysRequest) -> ListKeysResponse => list_keys(&leading, request).await;
    renew(RenewKeyRequest) -> RenewKeyResponse => {
        wire::check_key_name(&request.key)?;
        let command = KeyCommand::Renew { name: request.key };
        Ok(v1::RenewKeyResponse { changed: this.change(&leading, command).await? })
    };
    status(KeyStatusRequest) -> KeyStatusResponse => this.describe(&leading).await;
    forget_location(ForgetLocationRequest) -> ForgetLocationResponse => {
        wire::check_key_location(&request.url)?;
        let mut changed = false;
        let mut entries = location::origin_entries(&leading.member, &request.url).await;
        // The store's own backups at the location of its origin are only forgotten by a second call.
        if entries.is_empty() {
            entries = location::spellings(&leading.member, &request.url).await;
            entries.push(request.url);
        }
        for url in entries {
            changed |= this.change(&leading, KeyCommand::ForgetLocation(url)).await?;
        }
        Ok(v1::ForgetLocationResponse { changed })
    };
}

impl KeysService {
    /// Creates the service, and starts the background tasks for keys on the current runtime.
    pub fn new(pipeline: &Pipeline, archiver: Archiver) -> Self {
        let admission = &pipeline.admission;
        keys::start(admission.node(), admission.metrics());
        Self { admission: pipeline.admission.clone(), router: pipeline.router.clone(), archiver }
    }

    /// Examines all backup locations again before it says that a master key is not needed.
    async fn describe(&self, leading: &Leading) -> Result<v1::KeyStatusResponse, Status> {
        leading.require_level(FeatureLevel::DATA)?;
        let (node, member, now) = (self.admission.node(), &leading.member, Instant::now());
        let give_up = now + leading.deadline.saturating_duration_since(now) / 2;
        let ask = async |again| {
            let reports = reports::collect(node, member, again).await;
            let keys = member.reader().keys();
            let is_pending = keys.locations().iter().any(|url| {
                matches!(check_location(url, &reports, 0), Err(LocationProblem::Pending(_)))
            });
            (keys::status::describe(&keys, &reports), is_pending)
        };
        let (status, _) = ask(false).await;
        if status.locations.is_empty()
            || status.master_keys.iter().all(|it| !it.needed_by.is_empty())
        {
            return Ok(status);
        }
        let (mut status, mut is_pending) = ask(true).await;
        while is_pending && Instant::now() < give_up {
            tokio::time::sleep(limits::ERASURE_POLL_INTERVAL).await;
            (status, is_pending) = ask(false).await;
        }
        Ok(status)
    }

    async fn set_rule(
        &self,
        leading: Leading,
        request: v1::EncryptRequest,
    ) -> Result<v1::EncryptResponse, Status> {
        leading.require_level(FeatureLevel::DATA)?;
        let rule = wire::key_rule(request.rule)?;
        let (member, deadline, target) = (&leading.member, leading.deadline, rule.target.clone());
        let before = member.reader().keys();
        wire::check_new_key_rule(&target, &before)?;
        let replaces_key = find_replaced_key(&before, &rule).is_some();
        until(deadline, keys::require_master(self.admission.node(), member)).await?;
        let changed = self.change(&leading, KeyCommand::SetRule(rule)).await?;
        let uncovered = self.find_plain_data(&leading, target).await;
        let plain_events = uncovered.iter().any(|data| !data.unexamined);
        let complete = uncovered.iter().all(|data| !data.unexamined);
        Ok(v1::EncryptResponse { changed, plain_events, complete, replaces_key })
    }

    async fn find_plain_data(
        &self,
        leading: &Leading,
        target: RuleTarget,
    ) -> Vec<v1::UncoveredData> {
        let now = Instant::now();
        let give_up = now + leading.deadline.saturating_duration_since(now) / 2;
        Search::new(&leading.member, &self.archiver, Wanted::Plain, give_up).run(vec![target]).await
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

async fn get_key(
    leading: &Leading,
    request: &v1::GetKeyRequest,
) -> Result<v1::GetKeyResponse, Status> {
    let name = wire::requested_key(request, &keys_of(leading)?)?;
    let asked = name.clone();
    let key = read_state(&leading.member, leading.deadline, move |reader| reader.key_named(&asked))
        .await?;
    Ok(v1::GetKeyResponse {
        key: Some(wire::encryption_key(&key.ok_or_else(|| wire::key_not_found(&name))?)),
    })
}

async fn list_keys(
    leading: &Leading,
    request: v1::ListKeysRequest,
) -> Result<v1::ListKeysResponse, Status> {
    leading.require_level(FeatureLevel::DATA)?;
    wire::check_keys_page(&request)?;
    let listing = read_state(&leading.member, leading.deadline, move |reader| {
        reader.keys_by_name(&request.prefix, &request.page_token, limits::KEYS_PAGE_MAX)
    });
    let (keys, last) = listing.await?;
    let keys = keys.iter().map(wire::encryption_key).collect();
    Ok(v1::ListKeysResponse { keys, next_page_token: last.unwrap_or_default() })
}

/// The shared key that the streams of a new rule no longer use.
fn find_replaced_key(keys: &Keys, rule: &KeyRule) -> Option<String> {
    keys.rules().find(|other| other.target == rule.target && other.key != rule.key)?.key.clone()
}
