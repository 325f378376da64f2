//! What the members report about each other.

use reckon_api::client::Error;
use reckon_api::{Client, v1};

use super::Answer;
use crate::failure::Failure;
use crate::output::{self, Output, member_health, report};

/// Empty if no member answers.
#[derive(Debug, Default)]
pub struct Agreement {
    pub report: Option<v1::ConsistencyReport>,
    /// Why the members could not be checked now. Then `report` is an earlier one, or missing.
    pub check_error: Option<String>,
    pub health: Option<v1::HealthResponse>,
}

impl Agreement {
    /// Without a current check, the `last` report counts only as a warning: it cannot show that the store is healthy.
    fn new(
        checked: Result<v1::CheckNowResponse, Error>,
        last: Option<v1::ConsistencyReport>,
        health: Option<v1::HealthResponse>,
    ) -> Self {
        match checked {
            Ok(checked) => Self { report: checked.report, check_error: None, health },
            Err(error) => Self {
                report: last.filter(|last| last.result() != v1::ConsistencyResult::Healthy),
                check_error: Some(error.to_string()),
                health,
            },
        }
    }
}

/// Checks the members now, because one may have failed or returned since the last periodic report.
pub(crate) async fn read_agreement(client: &Client, answers: &[Answer]) -> Agreement {
    client.leave_stalled(answers);
    let (checked, last, health) = tokio::join!(
        client.check_now(v1::CheckNowRequest::default()),
        client.consistency(v1::ConsistencyRequest {}),
        client.health(v1::HealthRequest {})
    );
    Agreement::new(checked, last.ok().and_then(|last| last.report), health.ok())
}

pub fn print_agreement(agreement: &Agreement, output: &mut Output) -> Result<(), Failure> {
    for member in agreement.health.iter().flat_map(|health| &health.members) {
        if matches!(member.state(), v1::HealthState::Suspect | v1::HealthState::Failed) {
            let state = member_health::state(member.state());
            let why = output::escape_control(&member.error);
            output.line(&format!("node {} is {state}: {why}", member.node_id))?;
        }
    }
    if let Some(error) = &agreement.check_error {
        output
            .line(&format!("The store could not be checked: {}", output::escape_control(error)))?;
    }
    let Some(report) = &agreement.report else { return Ok(()) };
    let subject = match agreement.check_error {
        Some(_) => format!("At {} it was", output::time(report.at_us)),
        None => "The store is".to_owned(),
    };
    let (result, reasons) = (report::result(report.result()), report::reasons(report));
    let why = if reasons.is_empty() { String::new() } else { format!(": {reasons}") };
    output.line(&format!("{subject} {result}{}", output::escape_control(&why)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;

    #[test]
    fn failed_members_and_checks_are_shown() {
        let failed = v1::MemberHealth {
            node_id: 2,
            state: v1::HealthState::Failed.into(),
            error: "connection refused".to_owned(),
            ..Default::default()
        };
        let check = v1::Check {
            status: v1::ConsistencyResult::Degraded.into(),
            message: "2 of 3 voters answer; 0 of them may be lost".to_owned(),
            ..Default::default()
        };
        let agreement = Agreement {
            report: Some(v1::ConsistencyReport {
                result: v1::ConsistencyResult::Degraded.into(),
                checks: vec![check],
                ..Default::default()
            }),
            check_error: None,
            health: Some(v1::HealthResponse { members: vec![failed], ..Default::default() }),
        };
        let (mut output, written) = Output::to_memory(Format::Text);
        print_agreement(&agreement, &mut output).unwrap();
        assert_eq!(
            written.text(),
            "node 2 is failed: connection refused\n\
             The store is degraded: 2 of 3 voters answer; 0 of them may be lost\n"
        );
    }

    #[test]
    fn failed_check_keeps_only_a_bad_report() {
        use v1::ConsistencyResult::{Healthy, SplitBrain};
        for (result, earlier) in
            [(Healthy, ""), (SplitBrain, "At 1970-01-01T00:00:00.000Z it was split_brain\n")]
        {
            let last = v1::ConsistencyReport { result: result.into(), ..Default::default() };
            let error =
                Error::Unreachable { endpoint: "a:1".to_owned(), message: "reset".to_owned() };
            let (mut output, written) = Output::to_memory(Format::Text);
            print_agreement(&Agreement::new(Err(error), Some(last), None), &mut output).unwrap();
            assert_eq!(
                written.text(),
                format!("The store could not be checked: a:1 is not reachable: reset\n{earlier}")
            );
        }
    }
}
