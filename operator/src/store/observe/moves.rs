//! Finds out whether a move may delete a volume: its node has no data that is set aside, and a new claim would be
//! admitted. Only a move causes these requests.

use std::collections::HashMap;

use futures::future::join_all;
use k8s_openapi::api::apps::v1::StatefulSet;
use tonic::Code;

use super::obstacles::dry_run;
use crate::nodes::{Address, Nodes};
use crate::store::context::Context;
use crate::store::plan::{ClaimView, Halt, Observed, Obstacle, leaving_volumes, reason};

pub(super) async fn add_halts(
    context: &Context,
    set: Option<&StatefulSet>,
    addresses: &[Address],
    observed: &mut Observed,
) {
    let spare = observed.status.storage.as_ref().and_then(|it| it.spare_claim.as_ref());
    let examinations = leaving_volumes(observed).into_iter().map(|(pod, claim)| async move {
        let address = addresses.iter().find(|it| it.uid == pod.uid && pod.node.is_some())?;
        let mut halt = find_aside(&context.nodes, address).await;
        if halt.is_none() && Some(&claim.name) != spare {
            halt = find_refusal(context, set?, claim).await;
        }
        Some((&address.uid, halt?))
    });
    let mut found: HashMap<_, _> = join_all(examinations).await.into_iter().flatten().collect();
    for pod in observed.pods.iter_mut().chain(&mut observed.read_replicas.pods) {
        if let Some(node) = &mut pod.node {
            node.halt = found.remove(&pod.uid);
        }
    }
}

async fn find_aside(nodes: &Nodes, address: &Address) -> Option<Halt> {
    let pod = &address.pod;
    let obstacle = match nodes.folders_set_aside(address).await {
        Ok(folders) => Obstacle::Lasting(format!(
            "The volume of {pod} has the folder aside/{0}, which the move would delete. If you do not need it, run \
             `kubectl reckon aside delete {0}`",
            folders.first()?.name
        )),
        // This version sets nothing aside.
        Err(status) if status.code() == Code::Unimplemented => return None,
        Err(status) => Obstacle::Passing(format!(
            "Pod {pod} does not tell whether its volume has data that is set aside: {}",
            status.message()
        )),
    };
    Some(Halt { reason: reason::DATA_SET_ASIDE, obstacle })
}

async fn find_refusal(context: &Context, set: &StatefulSet, claim: &ClaimView) -> Option<Halt> {
    let mut obstacle = dry_run::find_claim_refusal(&context.client, set, claim).await?;
    let (Obstacle::Lasting(cause) | Obstacle::Passing(cause)) = &mut obstacle;
    *cause = format!("Claim {} is kept, because it could not be replaced: {cause}", claim.name);
    Some(Halt { reason: reason::REPLACEMENT_REFUSED, obstacle })
}
