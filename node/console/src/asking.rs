//! Calls that must also end while members are down.

use std::slice;

use futures::StreamExt as _;
use futures::future::{join_all, select_ok};
use futures::stream::FuturesUnordered;
use reckon_api::client::{Error, NodeChannel};
use reckon_api::v1::cluster_client::ClusterClient;
use reckon_api::v1::health_client::HealthClient;
use reckon_api::{Client, v1};
use tokio::time::{sleep, timeout};
use tonic::{Response, Status};

use crate::{Failure, limits};

/// Limits a call for one part of a page, so that the other parts appear also without a quorum.
pub async fn soon<T>(call: impl Future<Output = Result<T, Error>>) -> Result<T, Failure> {
    Ok(timeout(limits::OVERVIEW_PART_TIMEOUT, Box::pin(call)).await??)
}

/// The status of the first node that answers. Needs no quorum.
pub(crate) async fn fetch_status(client: &Client) -> Result<v1::StatusResponse, Failure> {
    let send = |node, request| async move { ClusterClient::new(node).status(request).await };
    // A member that is cut off would delay the others by a whole deadline.
    let endpoints = client.options().endpoints.iter();
    let (status, _) =
        select_ok(endpoints.map(|it| {
            Box::pin(ask_in_turn(client, slice::from_ref(it), v1::StatusRequest {}, send))
        }))
        .await?;
    Ok(status)
}

/// The overview of the leader, or else that of the node that reaches the most members.
pub(crate) async fn fetch_overview(client: &Client) -> Result<v1::OverviewResponse, Failure> {
    let send = |node, request| async move { HealthClient::new(node).overview(request).await };
    let ask =
        |endpoint| ask_in_turn(client, slice::from_ref(endpoint), v1::OverviewRequest {}, send);
    let answers: FuturesUnordered<_> = client.options().endpoints.iter().map(ask).collect();
    let mut answers = Box::pin(answers.take_until(sleep(limits::OVERVIEW_TIMEOUT)));
    let mut best: Result<v1::OverviewResponse, _> =
        Err(Status::unavailable("No node has answered in time.").into());
    while let Some(answer) = answers.next().await {
        let reached = |it: &Result<v1::OverviewResponse, Failure>| {
            it.as_ref().map_or(0, |it| it.members.len())
        };
        if reached(&answer) >= reached(&best) {
            best = answer;
        }
        if best
            .iter()
            .flat_map(|it| &it.members)
            .any(|it| it.role() == v1::Role::Leader && it.stall.is_none())
        {
            break;
        }
    }
    best
}

/// The status of each endpoint. The nodes of a standby do not know each other.
pub(crate) async fn survey_endpoints(client: &Client) -> v1::OverviewResponse {
    let endpoints = &client.options().endpoints;
    let calls: Vec<_> = endpoints.iter().map(|endpoint| soon(client.status(endpoint))).collect();
    let mut overview = v1::OverviewResponse::default();
    for (answer, name) in join_all(calls).await.into_iter().zip(endpoints.clone()) {
        match answer {
            Ok(status) => overview.members.push(status),
            Err(failure) => overview.unreachable.push(v1::FailedMember {
                node_id: 0,
                name,
                error: failure.message,
            }),
        }
    }
    overview
}

/// Sends a call to each endpoint until one answers. For single pages: the lists of the client hide their page tokens.
pub async fn ask_any<M: Clone, T, A: Future<Output = Result<Response<T>, Status>>>(
    client: &Client,
    request: M,
    send: impl Fn(NodeChannel, M) -> A,
) -> Result<T, Failure> {
    ask_in_turn(client, &client.options().endpoints, request, send).await
}

async fn ask_in_turn<M: Clone, T, A: Future<Output = Result<Response<T>, Status>>>(
    client: &Client,
    endpoints: &[String],
    request: M,
    send: impl Fn(NodeChannel, M) -> A,
) -> Result<T, Failure> {
    let mut failure = Failure::invalid("The client has no endpoint.");
    for endpoint in std::iter::repeat_n(endpoints, limits::CALL_ROUNDS).flatten() {
        let answer = send(client.channel(endpoint)?, request.clone());
        failure = match timeout(client.options().deadline, answer).await {
            Ok(Ok(answer)) => return Ok(answer.into_inner()),
            Ok(Err(status)) => status.into(),
            Err(elapsed) => elapsed.into(),
        };
        if failure.status.is_client_error() {
            break;
        }
    }
    Err(failure)
}
