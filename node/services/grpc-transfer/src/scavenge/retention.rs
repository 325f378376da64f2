//! `SetRetention`, `GetRetention` and `GetRetentionRule`.

use prost::Message as _;
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_engine::engine::{Command, FeatureLevel, Outcome};
use reckon_requests::forward::deadline_exceeded;
use reckon_requests::leading::Leading;
use reckon_requests::{outcome_or_status, wire};
use reckon_retention::scavenge::retention::Retention;
use tonic::{Request, Status};

use super::ScavengeService;

impl ScavengeService {
    pub(super) async fn set_retention_here(
        &self,
        leading: Leading,
        request: v1::SetRetentionRequest,
    ) -> Result<v1::SetRetentionResponse, Status> {
        leading.require_level(FeatureLevel::SCAVENGES)?;
        let retention = request.retention.unwrap_or_default();
        let reader = leading.member.reader();
        let checking = move || {
            let (definition, compiled) = wire::checked_retention(&retention)?;
            let unmatched = compiled.unmatched_rules(&reader).map_err(wire::read_failed)?;
            let mut bits = [0; limits::RETENTION_RULES_MAX.div_ceil(64)];
            for index in unmatched {
                bits[index / 64] |= 1 << (index % 64);
            }
            Ok::<_, Status>((definition, bits))
        };
        let (definition, [unmatched_rules, unmatched_rules_from_64]) =
            leading.member.offload().run(checking).await?;
        let command = Command::SetRetention { definition }.encode();
        // Accepted while appends are refused: the rules free space.
        let proposing = leading.member.proposer().propose_removal(command);
        let decided = tokio::time::timeout_at(leading.deadline, proposing).await;
        match outcome_or_status(decided.map_err(|_elapsed| deadline_exceeded())?)? {
            Outcome::RetentionSet { changed } => {
                self.keeper.begin_now();
                Ok(v1::SetRetentionResponse { changed, unmatched_rules, unmatched_rules_from_64 })
            }
            _ => Err(wire::outcome_mismatch()),
        }
    }

    #[allow(
        clippy::unused_async,
        reason = "has the same signature as the other calls on the leader"
    )]
    pub(super) async fn get_retention_here(
        &self,
        leading: Leading,
    ) -> Result<v1::GetRetentionResponse, Status> {
        leading.require_level(FeatureLevel::SCAVENGES)?;
        let retention =
            v1::Retention::decode(leading.member.reader().retention()).map_err(unreadable)?;
        let status = Some(wire::retention_status(self.keeper.report()));
        let defect = Retention::compile_new(&retention).err().map(|error| error.to_string());
        let defect = defect.unwrap_or_default();
        Ok(v1::GetRetentionResponse { retention: Some(retention), status, defect })
    }

    pub(super) async fn get_retention_rule(
        &self,
        request: Request<v1::GetRetentionRuleRequest>,
    ) -> Result<v1::GetRetentionRuleResponse, Status> {
        let stream_id = &request.get_ref().stream_id;
        wire::check_stream_id(stream_id)?;
        let (_slot, member) =
            self.admission.admit_read(None, self.admission.deadline(&request)).await?;
        let retention = v1::Retention::decode(member.reader().retention()).map_err(unreadable)?;
        let index = Retention::compile(&retention).map_err(unreadable)?.index_of_rule(stream_id);
        Ok(v1::GetRetentionRuleResponse {
            rule: index.and_then(|index| retention.rules.into_iter().nth(index)),
        })
    }
}

fn unreadable(error: impl std::fmt::Display) -> Status {
    Reason::Internal.plain(format!("the retention rules cannot be read: {error}"))
}
