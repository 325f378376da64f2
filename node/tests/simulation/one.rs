//! Runs one seed in this process.

use std::io::{self, Write as _};
use std::process::ExitCode;
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::arguments::Arguments;
use crate::run::{self, Report};
use crate::{trace, world};

/// The prefix of the line with the report, which is the last line of the output.
pub const REPORT: &str = "report: ";

/// The processor time of a seed, in seconds: about a hundred times the usual time in a debug build.
const PROCESSOR_SECONDS_MAX: u64 = 600;
/// Further processor time for each simulated second of `--seconds`.
const PROCESSOR_SECONDS_PER_SECOND: u64 = 10;

/// Runs the seed and writes its report.
pub fn run(arguments: &Arguments) -> ExitCode {
    let seed = arguments.seed.unwrap_or_default();
    limit_processor_time(arguments);
    // Another thread sets up the log, so that the random numbers of this thread do not depend on the log's settings.
    let log_setup = std::thread::spawn(|| {
        if let Ok(filter) = tracing_subscriber::EnvFilter::try_from_default_env() {
            tracing_subscriber::fmt().with_env_filter(filter).with_writer(io::stderr).init();
        }
    });
    log_setup.join().expect("the log is set up");
    world::enter(seed);
    if arguments.trace {
        trace::print_to(|line| {
            // A closed standard error cannot be reported anywhere.
            let _ = writeln!(io::stderr(), "{line}");
        });
    }
    let panics = Arc::new(Mutex::new(Vec::new()));
    let recorded_panics = Arc::clone(&panics);
    let default = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        default(panic);
        recorded_panics.lock().push(panic.to_string());
    }));
    if arguments.bug.is_some_and(|bug| !bug.plant()) {
        print_line("this bug needs the feature planted-bugs");
        return ExitCode::FAILURE;
    }
    let scenario = arguments.scenario(seed);
    let ran = std::panic::catch_unwind(|| run::run(&scenario));
    let mut report = ran.unwrap_or_else(|_| Report { seed, ..Report::default() });
    for panic in panics.lock().drain(..) {
        report.violations.push(("no-panic".to_owned(), panic));
    }
    let report = serde_json::to_string(&report).expect("a report is plain data");
    print_line(format!("{REPORT}{report}"));
    // Exits without the destructors of the simulation: they have no effect that matters.
    std::process::exit(0)
}

/// Lets the kernel end the process with `SIGXCPU` if a task is in a busy loop, in which simulated time stands still.
fn limit_processor_time(arguments: &Arguments) {
    let seconds =
        PROCESSOR_SECONDS_MAX + PROCESSOR_SECONDS_PER_SECOND * arguments.seconds.unwrap_or(0);
    let limit = getrlimit(Resource::Cpu);
    let current = Some(seconds.min(limit.current.unwrap_or(u64::MAX)));
    setrlimit(Resource::Cpu, Rlimit { current, ..limit }).expect("a limit can be lowered");
}

/// Prints a line of the test's output.
#[allow(clippy::print_stdout, reason = "this is a test's output")]
pub fn print_line(line: impl std::fmt::Display) {
    println!("{line}");
}
