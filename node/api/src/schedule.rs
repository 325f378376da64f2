//! The short forms in cron schedules of backups and retention windows.

/// Schedule names that a `CronJob` accepts too, with their meaning.
const NAMED: [(&str, &str); 7] = [
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
    ("@monthly", "0 0 1 * *"),
    ("@weekly", "0 0 * * 0"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@hourly", "0 * * * *"),
];

/// Replaces a name such as `@daily` by its five fields, and `?` by `*`, as a `CronJob` does. Does not check the result.
pub fn cron_fields(schedule: &str) -> String {
    let named = NAMED.iter().find(|(name, _)| *name == schedule.trim());
    named.map_or(schedule, |(_, fields)| fields).replace('?', "*")
}
