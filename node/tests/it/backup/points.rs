//! A store lives through removals and faults in a random order. Random points, and a standby, then equal the model:
//! what the store answered at that time, without the data that was erased later.

use std::fs;

use http::StatusCode;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use reckon_api::v1;
use reckon_api::v1::restore_request::Point;
use reckon_testkit::{NodeProcess, RequestFault, S3Server, Store, copy_folder, eventually, reckon};

use super::support::{append, read_everything, restore, verify};
use super::uploads::{prepare, start, start_empty, start_standby, uploaded, wait_for_status};

/// `POINTS_SEED` selects another seed.
const SEED: u64 = 1;
const RESTORED_POINTS: usize = 5;

#[derive(Debug, Clone, Copy)]
enum Step {
    Merge,
    Delete,
    Truncate,
    Erase,
    Outage,
    Failover,
    NewEpoch,
    Copy,
}

/// A point, with the events that the store had.
struct Modelled {
    after: Step,
    id: String,
    events: Vec<v1::Event>,
}

struct Life {
    store: Store,
    server: S3Server,
    rng: StdRng,
    /// Each step has an encrypted stream of its own.
    streams: Vec<String>,
    erased: Vec<String>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_points_equal_the_model() {
    use Step::{Copy, Delete, Erase, Failover, Merge, NewEpoch, Outage, Truncate};
    let Some(server) = S3Server::start().await else { return };
    let seed = std::env::var("POINTS_SEED").map_or(SEED, |seed| seed.parse().expect("a number"));
    let (url, mut rng) = (S3Server::url(), StdRng::seed_from_u64(seed));
    let mut store = prepare(3, &url);
    for node in &mut store.nodes {
        node.set("storage.reclaim_after_ms=1000");
        server.configure(node);
    }
    let leader = start(&mut store).await;
    reckon(&store.nodes[leader], &["key", "encrypt", "--prefix", "user-"]);
    let standby = start_standby(1, (&url, Some(&server)), "successor").await;
    let (mut first, mut last) =
        ([Merge, Delete, Truncate, Erase, Outage, Failover], [Merge, Delete, Erase, Outage, Copy]);
    first.shuffle(&mut rng);
    last.shuffle(&mut rng);
    let mut life = Life { store, server, rng, streams: Vec::new(), erased: Vec::new() };
    let mut points = Vec::new();
    for step in first.into_iter().chain([NewEpoch]).chain(last) {
        life.take(step).await;
        points.push(life.newest_point(step).await);
    }

    for point in points.sample(&mut life.rng, RESTORED_POINTS) {
        let new = start_empty(Some(&life.server)).await;
        restore(&new.nodes[0], &url, "new", Some(Point::BackupId(point.id.clone())))
            .await
            .expect("a restore");
        life.check(&new, point).await;
    }
    reckon(&standby.nodes[0], &["standby", "promote"]);
    life.check(&standby, points.last().expect("a point")).await;
}

impl Life {
    async fn take(&mut self, step: Step) {
        let (leader, url) = (self.store.ready().await, S3Server::url());
        let (own, node) = (format!("user-{}", self.streams.len()), &mut self.store.nodes[leader]);
        append(node, &own).await;
        self.streams.push(own);
        let index = self.rng.random_range(0..self.streams.len());
        match step {
            Step::Merge => seal_often(node, 9).await,
            Step::Delete => {
                reckon(node, &["stream", "delete", &self.streams[index], "--yes"]);
            }
            Step::Truncate => {
                append(node, "plain").await;
                reckon(node, &["stream", "truncate", "plain", "--before", "15", "--yes"]);
            }
            Step::Erase => {
                reckon(node, &["erase", "--key", &self.streams[index], "--yes"]);
                self.erased.push(self.streams[index].clone());
            }
            Step::Outage => {
                self.server.inject(|_| Some(RequestFault::Answer(StatusCode::FORBIDDEN)));
                seal_often(node, self.rng.random_range(2..12)).await;
                wait_for_status(node, |status| !status.error.is_empty()).await;
                self.server.release();
            }
            Step::Failover => {
                node.kill();
                node.start();
            }
            Step::NewEpoch => {
                let end = node.status().await.expect("a status").next_position;
                let survivor = (leader + 1) % 3;
                eventually("the survivor has all events", || async {
                    self.store.nodes[survivor]
                        .status()
                        .await
                        .ok()
                        .filter(|it| it.next_position >= end)
                })
                .await;
                self.continue_alone(survivor).await;
            }
            Step::Copy => {
                assert!(node.terminate());
                let moved = node.data.with_extension("moved");
                fs::rename(&node.data, &moved).expect("the folder is moved");
                copy_folder(&moved, &node.data);
                node.start();
                wait_for_status(node, |status| status.error.contains("take-over")).await;
                append(node, "of the copy").await;
                reckon(node, &["backup", "take-over", "--to", &url]);
            }
        }
    }

    async fn continue_alone(&mut self, survivor: usize) {
        self.store.nodes.swap(0, survivor);
        self.store.nodes.truncate(1);
        let node = &mut self.store.nodes[0];
        let nonce = "lost-quorum".to_owned();
        let volume_id = node.status().await.expect("a status").volume_id;
        let request = v1::FenceRequest {
            volume_id: volume_id.clone(),
            nonce: nonce.clone(),
            reason: "a test".to_owned(),
            older_copy: false,
        };
        node.cluster().fence(request).await.expect("a fence");
        node.wait_for_exit().await;
        node.set("formation.mode=operator");
        node.start();
        let v1::StatusResponse { last_log_term, last_log_index, .. } =
            eventually("the member is fenced", || async {
                node.status().await.ok().filter(|it| it.fence.is_some())
            })
            .await;
        node.cluster()
            .recover(v1::RecoverRequest { volume_id, nonce, last_log_term, last_log_index })
            .await
            .expect("a new epoch");
    }

    async fn newest_point(&self, after: Step) -> Modelled {
        let node = &self.store.nodes[self.store.ready().await];
        append(node, "plain").await;
        eventually("the newest point has the events of the store", || async {
            let end = uploaded(node).await;
            let (point, events) =
                (verify(node, &S3Server::url(), "").await.ok()?, read_everything(node).await.ok()?);
            (point.position == end && events.last()?.position + 1 == end).then_some(Modelled {
                after,
                id: point.id,
                events,
            })
        })
        .await
    }

    async fn check(&self, new: &Store, point: &Modelled) {
        let found = read_everything(&new.nodes[new.ready().await]).await.expect("a read");
        assert_eq!(found.len(), point.events.len(), "after {:?}", point.after);
        for (found, then) in found.iter().zip(&point.events) {
            if self.erased.contains(&then.stream_id) {
                assert!(
                    found.erased && found.data.is_empty() && found.event_id == then.event_id,
                    "{found:?}"
                );
            } else {
                assert_eq!(found, then, "after {:?}", point.after);
            }
        }
    }
}

async fn seal_often(node: &NodeProcess, seals: u32) {
    for _ in 0..seals {
        append(node, "plain").await;
        node.write_checkpoint().await;
    }
}
