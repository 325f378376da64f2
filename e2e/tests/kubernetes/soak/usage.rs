//! Measures the memory, the open files and the tasks of Reckon's processes, and finds those that grow.

use std::{collections::BTreeMap, fmt, fs, ops::Range, path::Path};

use anyhow::{Context, Result, ensure};
use k8s_openapi::{api::core::v1::Pod, jiff::Timestamp};
use kube::ResourceExt;
use reckon_e2e::kubernetes::STORE_LABEL;

use super::{
    manifests::{SOURCE, STANDBY},
    process::Process,
};

/// The most that the last third may use, as a multiple of the middle third.
const GROWTH_MAX: f64 = 1.2;

/// The kinds of processes: the nodes of each store, and the other programs by their names.
const KINDS: [&str; 5] = [SOURCE, STANDBY, "reckon-operator", "reckon-connect", "reckon"];

/// The names of the values of a [`Sample`]. File cache does not count: the kernel decides how much of it stays.
const QUANTITIES: [&str; 3] = ["KiB of anonymous memory", "open files", "tasks"];

/// The times that are compared.
pub struct Thirds {
    pub middle: Range<Timestamp>,
    pub last: Range<Timestamp>,
}

#[derive(Default)]
pub struct Usage {
    /// By kind of process.
    samples: BTreeMap<String, Vec<Sample>>,
}

/// The largest values among the processes of a kind. So a leak of the oldest process shows although others restart.
struct Sample {
    at: Timestamp,
    values: [u32; QUANTITIES.len()],
}

/// The medians of one quantity.
pub struct Growth {
    kind: &'static str,
    quantity: &'static str,
    middle: u32,
    last: u32,
}

impl Usage {
    pub fn measure(&mut self, pods: &[Pod]) -> Result<()> {
        let at = Timestamp::now();
        let mut largest = BTreeMap::<String, [u32; QUANTITIES.len()]>::new();
        for process in Process::list(pods)? {
            let Some(values) = read_values(&process.folder()) else { continue };
            let store = process.pod.labels().get(STORE_LABEL);
            let kind =
                store.filter(|_| process.program == "reckon-node").unwrap_or(&process.program);
            let kind = kind.clone();
            for (largest, value) in largest.entry(kind).or_default().iter_mut().zip(values) {
                *largest = value.max(*largest);
            }
        }
        for (kind, values) in largest {
            self.samples.entry(kind).or_default().push(Sample { at, values });
        }
        Ok(())
    }

    /// Fails if a kind of process was not measured.
    pub fn compare(&self, thirds: &Thirds) -> Result<Vec<Growth>> {
        let mut growths = Vec::new();
        for kind in KINDS {
            let samples = self.samples.get(kind).with_context(|| format!("{kind} has not run"))?;
            for (index, quantity) in QUANTITIES.into_iter().enumerate() {
                let median = |time: &Range<Timestamp>| {
                    let within = samples.iter().filter(|sample| time.contains(&sample.at));
                    let mut values: Vec<u32> = within.map(|sample| sample.values[index]).collect();
                    ensure!(!values.is_empty(), "{kind} has not run in {time:?}");
                    values.sort_unstable();
                    Ok(values[values.len() / 2])
                };
                let middle = median(&thirds.middle)?;
                growths.push(Growth { kind, quantity, middle, last: median(&thirds.last)? });
            }
        }
        Ok(growths)
    }
}

impl Growth {
    pub fn is_excessive(&self) -> bool {
        self.ratio() > GROWTH_MAX
    }

    fn ratio(&self) -> f64 {
        f64::from(self.last) / f64::from(self.middle)
    }
}

impl fmt::Display for Growth {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, quantity, middle, last } = self;
        write!(formatter, "{kind}: {middle}, then {last} {quantity}: {:.2} times", self.ratio())
    }
}

/// `None` if the process has ended.
fn read_values(process: &Path) -> Option<[u32; QUANTITIES.len()]> {
    let status = fs::read_to_string(process.join("status")).ok()?;
    let field = |name: &str| {
        let value = status.lines().find_map(|line| line.strip_prefix(name))?;
        value.split_whitespace().next()?.parse().ok()
    };
    let files = fs::read_dir(process.join("fd")).ok()?.count().try_into().ok()?;
    Some([field("RssAnon:")?, files, field("Threads:")?])
}
