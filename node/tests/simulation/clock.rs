//! The times that clients record for the checks.
//!
//! turmoil runs one host after the other for a whole tick, so the clock of the second host begins before the end of the
//! first. A message can then arrive before the time at which it was sent, and the checks would see a stale read.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use crate::checks::linearizable_tests::Test;

/// All tests of the clock.
pub const TESTS: &[Test] = &[("clock::advances_across_hosts_in_one_tick", advances_across_hosts)];

thread_local! {
    static LATEST: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// The time since the start of the run. It is later than each earlier result, on any host.
pub fn now() -> Duration {
    let of_host = turmoil::sim_elapsed().unwrap_or_default();
    let now = of_host.max(LATEST.get() + Duration::from_nanos(1));
    LATEST.set(now);
    now
}

fn advances_across_hosts() {
    let mut sim = turmoil::Builder::new().tick_duration(Duration::from_millis(4)).build();
    let readings = Rc::new(RefCell::new(Vec::new()));
    for host in ["first", "second"] {
        let readings = Rc::clone(&readings);
        sim.client(host, async move {
            for _ in 0..2 {
                readings.borrow_mut().push((turmoil::sim_elapsed(), now()));
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            Ok(())
        });
    }
    sim.run().expect("both hosts end");
    let (of_hosts, recorded): (Vec<_>, Vec<_>) = readings.take().into_iter().unzip();
    assert!(!of_hosts.is_sorted(), "the clocks of hosts overlap: {of_hosts:?}");
    assert!(recorded.is_sorted_by(|earlier, later| earlier < later), "{recorded:?}");
}
