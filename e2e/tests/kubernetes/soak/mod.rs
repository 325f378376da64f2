//! The soak: the production example with all its functions at once, under load and with a fault each minute. It begins
//! on the last release, upgrades to the files of this one, and ends with a promotion and a restore.
//!
//! `.ci/release` builds the earlier release and runs this test. `RECKON_SOAK_MINUTES` shortens it.

mod alerts;
mod faults;
mod installation;
mod logs;
mod manifests;
mod observer;
mod process;
mod record;
mod usage;
mod writers;

use std::{env, sync::Arc, time::Duration};

use anyhow::{Context, Result, ensure};
use k8s_openapi::jiff::Timestamp;
use reckon_e2e::wait::wait_until;
use tokio::time::{MissedTickBehavior, interval};

use self::{
    faults::{Fault, Outage},
    installation::Installation,
    manifests::{RESTORED, SOURCE, STANDBY},
    observer::Observer,
    record::{Record, read_store, read_table},
    usage::Thirds,
    writers::Writers,
};
use crate::suite::{Fixture, READY_LIMIT};

/// Limit for the whole test, including the files of the release.
pub const LIMIT: Duration = Duration::from_hours(3);

const MINUTES_VARIABLE: &str = "RECKON_SOAK_MINUTES";
const MINUTES_DEFAULT: usize = 90;
const MINUTES_ALLOWED: std::ops::RangeInclusive<usize> = 3..=120;

/// The earlier release runs for this fraction of the time.
const EARLIER_DIVISOR: usize = 9;

/// The times of a run.
struct Timeline {
    outages: Vec<Outage>,
    thirds: Thirds,
}

pub async fn soak_loses_nothing_and_leaks_nothing(fixture: Arc<Fixture>) -> Result<()> {
    let minutes = read_minutes()?;
    let mut installation = Box::pin(Installation::of_earlier_release(&fixture)).await?;
    let mut observer = Observer::start(&fixture).await?;
    let run = Box::pin(run(&fixture, &mut installation, minutes));
    let timeline = observer.during(run).await?;
    observer.check(&timeline.outages, &timeline.thirds)
}

fn read_minutes() -> Result<usize> {
    let Ok(text) = env::var(MINUTES_VARIABLE) else { return Ok(MINUTES_DEFAULT) };
    let minutes = text.parse().ok().filter(|minutes| MINUTES_ALLOWED.contains(minutes));
    minutes
        .with_context(|| format!("{MINUTES_VARIABLE} is `{text}`, must be in {MINUTES_ALLOWED:?}"))
}

async fn run(
    fixture: &Fixture,
    installation: &mut Installation<'_>,
    minutes: usize,
) -> Result<Timeline> {
    let mut writers = Writers::start(installation.clients(SOURCE).await?);
    let activity = writers.activity();
    let faulty = Box::pin(inject_faults(fixture, installation, &activity, minutes));
    let timeline = writers.during(faulty).await?;

    writers.during(installation.promote_standby()).await?;
    writers.switch_to(installation.clients(STANDBY).await?);
    writers.during(activity.wait_for_all()).await?;
    writers.during(Box::pin(installation.retire_source())).await?;
    writers.during(activity.wait_for_all()).await?;
    let record = writers.finish(fixture.progress).await?;
    Box::pin(compare_copies(fixture, installation, &record)).await?;
    Ok(timeline)
}

async fn inject_faults(
    fixture: &Fixture,
    installation: &mut Installation<'_>,
    activity: &writers::Activity,
    minutes: usize,
) -> Result<Timeline> {
    let mut ticks = interval(Duration::from_mins(1));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut starts = Vec::new();
    let mut outages = Vec::new();
    ticks.tick().await;
    for minute in 0..minutes {
        starts.push(Timestamp::now());
        let fault = Fault::of_minute(minute, minutes / 3);
        let outage = Box::pin(fault.inject(fixture, installation, activity));
        let outage = outage.await.with_context(|| format!("minute {minute}, {fault:?}"))?;
        fixture.progress.print(format_args!("minute {minute}: {outage}; {activity}"));
        outages.push(outage);
        if minute == minutes / EARLIER_DIVISOR {
            Box::pin(installation.upgrade()).await?;
            activity.wait_for_all().await?;
            fixture.progress.print(format_args!("upgraded; {activity}"));
        }
        ticks.tick().await;
    }
    let last_start = starts[minutes * 2 / 3];
    let thirds =
        Thirds { middle: starts[minutes / 3]..last_start, last: last_start..Timestamp::now() };
    Ok(Timeline { outages, thirds })
}

/// Compares the promoted store, the table and a restore with the record.
async fn compare_copies(
    fixture: &Fixture,
    installation: &Installation<'_>,
    record: &Record,
) -> Result<()> {
    let (client, _endpoint) = fixture.client(STANDBY).await?;
    // Retention removes the last surplus events in its next pass.
    wait_until("the store equals the record", READY_LIMIT, || async {
        record.compare(read_store(&client).await?).map(Some)
    })
    .await?;
    let database = installation.database();
    wait_until("the table equals the record", READY_LIMIT, || async {
        record.compare(read_table(database).await?).map(Some)
    })
    .await?;
    let derived = database.query("SELECT count(*), count(customer) FROM orders_v1.orders").await;
    let expected = record.count_orders();
    ensure!(derived == expected, "the triggers derived {derived} orders, expected {expected}");

    installation.restore(&client).await?;
    let (restored, _endpoint) = fixture.client(RESTORED).await?;
    let events = record.compare(read_store(&restored).await?).context("the restore")?;
    fixture.progress.print(format_args!("store, table and restore have the same {events} events"));
    Ok(())
}
