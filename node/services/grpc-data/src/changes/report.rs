//! `Changes.Report`: acknowledges the events of a reader, and confirms its erasures.

use reckon_api::{Reason, v1};
use reckon_base::limits::{READER_MESSAGE_BYTES_MAX, READER_NAME_BYTES_MAX};
use reckon_delivery::erasures;
use reckon_engine::engine::{FeatureLevel, SubscriptionCommand, SubscriptionState};
use reckon_requests::admission;
use reckon_requests::leading::Leading;
use tonic::Status;

use super::{ChangesService, checkpoint};
use crate::subscriptions::{decide, find};

impl ChangesService {
    pub(super) async fn report_here(
        &self,
        leading: Leading,
        report: v1::ReportReaderRequest,
    ) -> Result<v1::ReportReaderResponse, Status> {
        leading.require_level(FeatureLevel::HOLDS)?;
        check_lengths(&report)?;
        let reader = leading.member.reader();
        let history = checkpoint::history(&leading.member);
        let emitters = self.subscriptions.emitters(&leading.member).clone();
        let found = find(&reader, report.subscription.as_ref())?;
        let state = &found.state;
        let saved = verify(&leading, state, &report.checkpoint).await?;
        let is_working = report.problem.as_ref().is_none_or(|it| it.is_warning);
        let erased = match &report.erasure_checkpoint {
            Some(text) => verify(&leading, state, text).await?,
            None => saved.filter(|_| is_working),
        };
        let cursor = erased.and_then(|it| it.erasures);
        if leading.member.levels().current() >= FeatureLevel::READERS
            && let Some(applied) =
                erasures::to_confirm(&reader, state, history, cursor, report.problem.is_some())
        {
            let target = found.target();
            decide(&leading, SubscriptionCommand::ConfirmErasures { target, applied }).await?;
        }
        let acknowledged = state.progress.as_ref().map_or(0, |it| it.next_position);
        if let Some(saved) = saved.filter(|it| it.history == history)
            && (acknowledged.saturating_add(1)..=reader.next_position())
                .contains(&saved.next_position)
        {
            let upto = Some(v1::ack_request::Upto::Position(saved.next_position - 1));
            let ack = v1::AckRequest { subscription: report.subscription.clone(), upto };
            self.subscriptions.ack_here(leading, ack).await?;
        }
        // A stuck process may report a copy that no longer exists. A copy without changes has no data.
        let copy =
            saved.filter(|it| is_working && it.history == history && it.last_change.is_some());
        let shared = match copy {
            Some(saved) => {
                emitters.note_copy(state, v1::ReaderCheckpoint { erasures: cursor, ..saved }).await
            }
            None => false,
        };
        emitters.note_reader(state.id, report).await;
        Ok(v1::ReportReaderResponse { shared })
    }
}

/// `None`: the checkpoint is empty, of another selector, or has an event that the store lacks.
async fn verify(
    leading: &Leading,
    state: &SubscriptionState,
    text: &str,
) -> Result<Option<v1::ReaderCheckpoint>, Status> {
    let saved = checkpoint::parse(text)?.filter(|it| it.selection == checkpoint::selection(state));
    let Some(saved) = saved else { return Ok(None) };
    admission::read_state(&leading.member, leading.deadline, move |reader| {
        Ok((!checkpoint::has_diverged(reader, &saved)?).then_some(saved))
    })
    .await
}

fn check_lengths(report: &v1::ReportReaderRequest) -> Result<(), Status> {
    let (reason, message) =
        report.problem.as_ref().map_or((0, 0), |it| (it.reason.len(), it.message.len()));
    for (field, bytes, limit, maximum) in [
        ("reader", report.reader.len(), "reader_name_bytes_max", READER_NAME_BYTES_MAX),
        ("problem.reason", reason, "reader_name_bytes_max", READER_NAME_BYTES_MAX),
        ("problem.message", message, "reader_message_bytes_max", READER_MESSAGE_BYTES_MAX),
    ] {
        if bytes > maximum {
            return Err(Reason::LimitExceeded.status(
                format!("{field} has {bytes} bytes, must have at most {maximum}"),
                [
                    ("field", field),
                    ("limit", limit),
                    ("value", &bytes.to_string()),
                    ("maximum", &maximum.to_string()),
                ],
            ));
        }
    }
    Ok(())
}
