//! Asks the nodes for data that is set aside, before a move deletes their volumes.

use std::collections::HashMap;

use futures::future::join_all;
use tonic::Code;

use crate::nodes::{Address, Nodes};
use crate::store::plan::{Observed, Obstacle, leaving_pods};

pub(super) async fn add(nodes: &Nodes, addresses: &[Address], observed: &mut Observed) {
    let leaving = leaving_pods(observed).into_iter().filter(|pod| pod.node.is_some());
    let asked = leaving.filter_map(|pod| addresses.iter().find(|it| it.uid == pod.uid));
    let answers = asked.map(|it| async move { Some((&it.uid, find(nodes, it).await?)) });
    let mut found: HashMap<_, _> = join_all(answers).await.into_iter().flatten().collect();
    for pod in observed.pods.iter_mut().chain(&mut observed.read_replicas.pods) {
        if let Some(node) = &mut pod.node {
            node.aside = found.remove(&pod.uid);
        }
    }
}

async fn find(nodes: &Nodes, address: &Address) -> Option<Obstacle> {
    let pod = &address.pod;
    match nodes.folders_set_aside(address).await {
        Ok(folders) => folders.first().map(|folder| {
            Obstacle::Lasting(format!(
                "The volume of {pod} has the folder aside/{0}, which the move would delete. If you do not need it, \
                 run `kubectl reckon aside delete {0}`.",
                folder.name
            ))
        }),
        // This version sets nothing aside.
        Err(status) if status.code() == Code::Unimplemented => None,
        Err(status) => Some(Obstacle::Passing(format!(
            "Pod {pod} does not tell whether its volume has data that is set aside: {}.",
            status.message()
        ))),
    }
}
