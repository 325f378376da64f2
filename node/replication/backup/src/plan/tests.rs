//! The planner with its callers, on random locations: with outages, rollbacks, prunes and missing objects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::TryStreamExt as _;
use object_store::memory::InMemory;
use object_store::path::Path;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::increments::Head;
use crate::manifest::{self, FirstChange, FirstEvent, Manifest, Times};
use crate::{
    BackupError, Folder, Job, Keep, LostEvents, Point, Promotion, Replacement, Repository,
    Selection, Stage, choose, prune, tidy,
};

const SEEDS: u64 = 60;
const SEALS: usize = 24;
/// The checkpoint of each point. The planner needs only the manifests.
const CHECKPOINT: &[u8] = b"any";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Change {
    time_us: u64,
    is_event: bool,
}

/// A store is the list of its changes.
type State = Vec<Change>;

struct Model {
    folder: Folder,
    now_us: u64,
    generation: u64,
    /// The time of each take-over.
    take_overs: Vec<u64>,
    state: State,
    /// The state of each seal in the current history.
    seals: Vec<State>,
    /// The state from each time on.
    truth: BTreeMap<u64, State>,
    /// In the order of their uploads.
    points: Vec<Uploaded>,
}

struct Uploaded {
    id: String,
    path: Path,
    manifest: Manifest,
    state: State,
    /// The seal that an increment continues.
    after: Option<u64>,
}

fn events(state: &State) -> Vec<u64> {
    state.iter().filter(|it| it.is_event).map(|it| it.time_us).collect()
}

impl Model {
    async fn random(rng: &mut StdRng) -> Self {
        let folder = Repository::of(Arc::new(InMemory::new())).folder("c");
        let (take_overs, state, seals, truth, points) = Default::default();
        let mut model =
            Self { folder, now_us: 0, generation: 0, take_overs, state, seals, truth, points };
        model.change(true);
        model.seal();
        model.back_up().await;
        for _ in 0..SEALS {
            let rolls_back = rng.random_bool(0.06);
            if rolls_back {
                model.take_over(rng.random_range(0..model.seals.len()));
                if rng.random_bool(0.5) {
                    model.seal();
                    model.back_up().await;
                }
            }
            for _ in 0..rng.random_range(1..4) {
                model.now_us += rng.random_range(0..4);
                model.change(rng.random_bool(0.5));
            }
            model.seal();
            let is_in_outage = rng.random_bool(0.3);
            if !rolls_back && !is_in_outage {
                model.add_increment().await;
            }
            if rolls_back || rng.random_bool(0.15) {
                model.back_up().await;
            }
        }
        model
    }

    fn change(&mut self, is_event: bool) {
        self.now_us += 1;
        self.state.push(Change { time_us: self.now_us, is_event });
        self.truth.insert(self.now_us, self.state.clone());
    }

    fn seal(&mut self) {
        self.now_us += 1;
        self.seals.push(self.state.clone());
    }

    /// Continues from volumes with an earlier seal. That is no change.
    fn take_over(&mut self, seal: usize) {
        self.seals.truncate(seal + 1);
        self.state = self.seals[seal].clone();
        self.generation += 1;
        self.now_us += 1;
        self.take_overs.push(self.now_us);
        self.truth.insert(self.now_us, self.state.clone());
    }

    fn manifest(&self, previous: Option<&Uploaded>) -> Manifest {
        let events = events(&self.state);
        let previous = previous.filter(|it| it.manifest.generation == self.generation);
        let times = Times {
            sealed_us: Some(self.now_us),
            changed_us: self.state.last().map(|it| it.time_us),
            first_event: previous.and_then(|it| {
                let position = it.manifest.position;
                Some(FirstEvent { position, time_us: *events.get(position as usize)? })
            }),
            first_change: previous.and_then(|it| {
                Some(FirstChange {
                    after_seal: it.manifest.seal,
                    time_us: self.state.get(it.state.len())?.time_us,
                })
            }),
        };
        Manifest {
            generation: self.generation,
            position: events.len() as u64,
            last_event_us: *events.last().unwrap(),
            times,
            files: Vec::new(),
            ..manifest::tests::manifest(self.seals.len() as u64, self.now_us)
        }
    }

    async fn back_up(&mut self) {
        let is_sealed = |it: &Uploaded| it.manifest.created_us == self.now_us;
        let last_backup = self.points.iter().rfind(|it| it.after.is_none());
        let manifest =
            self.manifest(self.points.last().filter(|it| !is_sealed(it)).or(last_backup));
        let (id, object) = manifest.encode();
        let path = self.folder.manifest_path(&id);
        self.folder
            .put(&self.folder.file_path(&manifest.checkpoint.digest), CHECKPOINT.into())
            .await
            .unwrap();
        self.folder.put(&path, object).await.unwrap();
        self.points.push(Uploaded { id, path, manifest, state: self.state.clone(), after: None });
    }

    async fn add_increment(&mut self) {
        let manifest = self.manifest(self.points.last());
        let after = self.points.last().unwrap().manifest.seal;
        let continues = (after..manifest.seal).map(|_| manifest.digest.clone()).collect();
        let (listed, head) = Head { manifest: manifest.clone(), continues }.encode();
        let path = self.folder.increment_path(&listed);
        self.folder.put(&path, [&head, CHECKPOINT].concat()).await.unwrap();
        self.points.push(Uploaded {
            id: listed.id,
            path,
            manifest,
            state: self.state.clone(),
            after: Some(after),
        });
    }

    async fn objects(&self) -> BTreeSet<Path> {
        self.folder.objects.list(None).map_ok(|it| it.location).try_collect().await.unwrap()
    }

    fn state_at(&self, time_us: u64) -> &State {
        self.truth.range(..=time_us).next_back().unwrap().1
    }

    /// The points to which a chain leads.
    fn restorable(&self, intact: &BTreeSet<Path>) -> Vec<&Uploaded> {
        let mut reached: Vec<&Uploaded> = Vec::new();
        for point in self.points.iter().filter(|it| intact.contains(&it.path)) {
            let has = |seal| {
                reached.iter().any(|it| {
                    it.manifest.seal == seal
                        && point.state.starts_with(&it.state)
                        && it.manifest.generation == point.manifest.generation
                })
            };
            if point.after.is_none_or(has) {
                reached.push(point);
            }
        }
        reached
    }

    /// Checks each time, and returns the answers that are exact and without a notice.
    async fn check(&self, seed: u64, intact: &BTreeSet<Path>) -> BTreeSet<u64> {
        let restorable = self.restorable(intact);
        let mut silent = BTreeSet::new();
        for time_us in 1..self.now_us + 3 {
            let wanted = self.state_at(time_us);
            // No point has the time of a take-over, so a generation is known only from its first point on.
            let generation = self.take_overs.partition_point(|it| *it <= time_us) as u64;
            let own = || restorable.iter().filter(|it| it.manifest.generation == generation);
            let is_known = generation == 0 || own().any(|it| it.manifest.created_us <= time_us);
            let is_possible = is_known && own().any(|it| it.state == *wanted);
            let names_wanted = |what: &str| {
                restorable.iter().any(|it| it.state == *wanted && what.ends_with(&it.id))
            };
            let chosen = choose(&self.folder, &Point::Time(time_us)).await;
            let Selection { id, notices, .. } = match chosen {
                Err(BackupError::NotFound(_) | BackupError::Damaged { .. }) if !is_possible => {
                    continue;
                }
                // The damaged object may have had a later state before the time.
                Err(BackupError::Damaged { what, .. }) if names_wanted(&what) => continue,
                chosen => chosen.unwrap_or_else(|it| panic!("seed {seed}, time {time_us}: {it}")),
            };
            let context = format!("seed {seed}, time {time_us}: {id} with {notices:?}");
            let says = |text| notices.iter().any(|it| it.contains(text));
            let found = &self.points.iter().find(|it| it.id == id).unwrap().state;
            assert!(restorable.iter().any(|it| it.state == *found), "{context}");
            assert!(found == wanted || (!is_possible && !notices.is_empty()), "{context}");
            assert!(events(found).iter().all(|it| *it <= time_us), "{context}");
            let names_events = says("may lack events") || says("only up to");
            assert!(events(found) == events(wanted) || names_events, "{context}");
            let has_later_change = found.last().unwrap().time_us > time_us;
            assert_eq!(has_later_change, says("may have other changes"), "{context}");
            silent.extend(notices.is_empty().then_some(time_us));
        }
        silent
    }
}

#[tokio::test]
async fn quiet_times_are_exact_and_silent() {
    for seed in 0..SEEDS {
        let model = Model::random(&mut StdRng::seed_from_u64(seed)).await;
        let silent = model.check(seed, &model.objects().await).await;
        let pairs = model.points.windows(2);
        for pair in pairs.filter(|it| it[0].manifest.generation == it[1].manifest.generation) {
            let generation = pair[0].manifest.generation;
            let first = model.points.iter().find(|it| it.manifest.generation == generation);
            let known_from = if generation == 0 { 1 } else { first.unwrap().manifest.created_us };
            let times = known_from..pair[1].manifest.created_us;
            for quiet_us in times.filter(|it| *model.state_at(*it) == pair[0].state) {
                assert!(silent.contains(&quiet_us), "seed {seed}, time {quiet_us}");
            }
        }
    }
}

#[tokio::test]
async fn lost_objects_give_no_silently_wrong_state() {
    for seed in 0..SEEDS {
        let rng = &mut StdRng::seed_from_u64(seed);
        let model = Model::random(rng).await;
        let mut intact = model.objects().await;
        for Uploaded { path, after, .. } in &model.points {
            match rng.random_range(0..12) {
                0 => model.folder.delete(path).await.unwrap(),
                // Only the restore itself reads all increments.
                1 | 2 if after.is_none() => model.folder.put(path, b"damage".into()).await.unwrap(),
                _ => continue,
            }
            intact.remove(path);
        }
        model.check(seed, &intact).await;
        if let Ok(Selection { manifest, .. }) = choose(&model.folder, &Point::Latest).await {
            let last_left = model.points.iter().rfind(|it| intact.contains(&it.path)).unwrap();
            let state = |it: &Manifest| (it.generation, it.seal);
            let is_short = state(&manifest) < state(&last_left.manifest);
            assert_eq!(model.folder.check_end(&manifest).await.is_err(), is_short, "seed {seed}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn tidying_checks_lost_events_under_its_lock() {
    let model = Model::random(&mut StdRng::seed_from_u64(0)).await;
    let promotion = Promotion {
        cluster_id: "successor".to_owned(),
        volume_id: String::new(),
        node_name: String::new(),
        stage: Stage::Final,
        position: Some(0),
    };
    model.folder.announce(0, &promotion, false).await.unwrap();
    let replacement = Replacement { generation: 0, promotion };
    let run = async |lost_events| {
        tidy(&model.folder, "v", &replacement, lost_events, false, &Job::unobserved()).await
    };
    let before = model.objects().await;
    run(LostEvents::Keep).await.unwrap_err();
    assert_eq!(model.objects().await, before);
    run(LostEvents::Discard).await.unwrap();
    assert!(model.restorable(&model.objects().await).is_empty());
}

#[tokio::test(start_paused = true)]
async fn prune_equals_dry_run_and_keeps_window() {
    for seed in 0..SEEDS {
        let rng = &mut StdRng::seed_from_u64(seed);
        let model = Model::random(rng).await;
        let keep = Keep {
            last: rng.random_range(0..4),
            within_us: 0,
            window_us: rng.random_range(1..model.now_us),
        };
        let run = async |dry_run| {
            prune(&model.folder, "v", keep, model.now_us, dry_run, &mut Job::unobserved())
                .await
                .unwrap()
        };
        let before = model.objects().await;
        let planned = run(true).await;
        assert_eq!(model.objects().await, before, "seed {seed}");
        assert_eq!(run(false).await, planned, "seed {seed}");
        let after = model.objects().await;
        assert_eq!(
            before.difference(&after).count(),
            planned.ids.len() + planned.files as usize,
            "seed {seed}"
        );

        let restorable = model.restorable(&after);
        let mut recent = model
            .points
            .iter()
            .filter(|it| it.manifest.created_us + keep.window_us >= model.now_us);
        assert!(
            recent.all(|point| restorable.iter().any(|it| it.state == point.state)),
            "seed {seed}"
        );
        model.check(seed, &after).await;
    }
}
