//! The simulation: runs real nodes on a simulated network, disk and clock, injects faults that depend on a seed only,
//! and checks the answers that clients received.
//!
//! `cargo test -p reckon-node --test simulation` runs 100 new seeds. `-- --seeds N` runs N seeds, and `-- --seed S`
//! repeats one. `-- --bug NAME` plants a known bug, which the checks must catch (`bugs.rs` lists them). Each seed runs
//! in its own process: libraries keep state per process, which would make runs of one seed differ.
//!
//! The modules, in the order of a run:
//!
//! - `scenario` draws the parameters of the run from the seed.
//! - `world` replaces the clock and the randomness of the process.
//! - `run` steps the simulation.
//! - `machine` is a node with its volume, and `network` connects the machines, with the `losses` of calls.
//! - `operator`, `client`, `workload`, `snapshots` and `retention` send requests, half of the appends and reads of
//!   streams by `multiplexed`. `delivery` receives events.
//! - `data` uses and checks links, schemas, archives, erasure and imports, in a third of the seeds. `-- --only-data`
//!   runs only those.
//! - `nemesis` injects the faults of `faults`. `wrong_folder` damages a log or restores a copy.
//! - `liveness` then makes the faults of a minority permanent and requires progress, in a sixth of the seeds.
//!   `-- --only-liveness` runs only those.
//! - `histories` adds a continuous backup and a standby, and ends with a rollback of all volumes, in a tenth of the
//!   seeds. `-- --only-histories` runs only those.
//! - `checked_appends` and `read_model` are further clients in a tenth of the seeds: `-- --only-further-clients`.
//! - `last_phase` has slowness, a rollback, a second copy of a voter, cyclic cuts, or damage to one file on all members,
//!   in a tenth of the seeds: `-- --only-last-phase`.
//! - `history` records the requests and their outcomes with the times of `clock`, and `checks` verifies them.

mod arguments;
mod batch;
mod bugs;
mod checked_appends;
mod checks;
mod client;
mod clock;
mod data;
mod delivery;
mod ended_terms;
mod faults;
mod histories;
mod history;
mod last_phase;
mod liveness;
mod log_disk;
mod losses;
mod machine;
mod multiplexed;
mod nemesis;
mod network;
mod one;
mod operator;
mod read_model;
mod retention;
mod run;
mod scenario;
mod snapshots;
mod trace;
mod workload;
mod world;
mod wrong_folder;

use std::process::ExitCode;

use libtest_mimic::Trial;

use crate::arguments::Arguments;
use crate::checks::{known_tests, linearizable_tests};

fn main() -> ExitCode {
    let (arguments, libtest) = match Arguments::parse(std::env::args()) {
        Ok(parsed) => parsed,
        Err(error) => {
            one::print_line(format!("{error:#}"));
            return ExitCode::FAILURE;
        }
    };
    if arguments.here {
        return one::run(&arguments);
    }
    let seeds = if arguments.bug.is_some() {
        Trial::test("planted_bug_is_caught", move || batch::find_planted_bug(&arguments))
    } else {
        Trial::test("seeds_pass_all_checks", move || batch::run(&arguments))
    };
    let tests =
        [linearizable_tests::TESTS, known_tests::TESTS, clock::TESTS, arguments::TESTS].concat();
    let own = tests.into_iter().map(|(name, test)| {
        Trial::test(name, move || {
            test();
            Ok(())
        })
    });
    libtest_mimic::run(&libtest, own.chain([seeds]).collect()).exit_code()
}
