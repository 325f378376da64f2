//! Sets up logging: to standard error, as text or as JSON.

use std::io::{self, IsTerminal as _};

use reckon_api::log_levels;
use reckon_security::secrets::{Hiding, hide};
use reckon_telemetry::{LogExport, log_level};
use tracing_subscriber::filter::{LevelFilter, ParseError};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer as _, fmt, reload};

use crate::config::{LogFormat, LoggingConfig};

/// Libraries that log details at `info`. A setting for the same library in `logging.level` overrides this one.
/// openraft logs an error for each call that arrives after a clean stop. The member itself logs a real failure.
const QUIET: &str = "openraft=warn,openraft::raft::raft_inner=off,openraft::raft::stream_append=off,opentelemetry=warn,hickory_resolver=warn,hickory_net=warn,hickory_proto=warn,h2=info,h2::proto::ping_pong=error,hyper=info,tower=info";

/// The name under which `logging.level` addresses all crates of the node.
const NODE: &str = "reckon_node";

/// Where each crate is below [`NODE`]. So `reckon_node::raft` also selects `reckon_raft`. A module that is not
/// below the place of its crate names its target in each log line.
const MODULES: [(&str, &str); 17] = [
    ("", "reckon_base"),
    ("", "reckon_net"),
    ("", "reckon_data"),
    ("", "reckon_member"),
    ("", "reckon_retention"),
    ("", "reckon_setup"),
    ("::log", "reckon_log"),
    ("::raft", "reckon_raft"),
    ("::telemetry", "reckon_telemetry"),
    ("::backup", "reckon_backup"),
    ("::health", "reckon_health"),
    ("::delivery", "reckon_delivery"),
    ("::service", "reckon_requests"),
    ("::service", "reckon_grpc_data"),
    ("::service", "reckon_grpc_transfer"),
    ("::service", "reckon_grpc_admin"),
    ("::service", "reckon_kurrentdb"),
];

/// Why logging could not be set up.
#[derive(Debug, thiserror::Error)]
pub enum LoggingError {
    /// The level is not valid.
    #[error("`{level}` is not a valid log level{}", source.as_ref().map_or_default(|source| format!(": {source}")))]
    Level {
        /// The level, or the part of it that is not valid.
        level: String,
        /// The reason, unless the level is merely unknown.
        source: Option<ParseError>,
    },
    /// Logging is set up already.
    #[error("logging is set up already")]
    Again,
}

/// Sets up logging for the whole process. May be called once.
pub fn init(config: &LoggingConfig) -> Result<(), LoggingError> {
    let (levels, handle) = reload::Layer::new(filter(&config.level)?);
    let lines =
        fmt::layer().with_writer(|| Hiding(io::stderr())).with_ansi(io::stderr().is_terminal());
    let lines = match config.format {
        LogFormat::Text => lines.boxed(),
        LogFormat::Json => lines.json().flatten_event(true).boxed(),
    };
    let subscriber = tracing_subscriber::registry().with(levels).with(lines).with(LogExport(hide));
    subscriber.try_init().map_err(|_| LoggingError::Again)?;
    let apply = move |level: &str| {
        let new = filter(level).map_err(|error| error.to_string())?;
        tracing::info!(to = level, "the log level changes");
        handle.reload(new).map_err(|error| error.to_string())
    };
    log_level::install(config.level.clone(), Box::new(apply));
    Ok(())
}

/// Converts `logging.level` to a filter.
pub(crate) fn filter(level: &str) -> Result<EnvFilter, LoggingError> {
    // A single word that is not a level would be taken for the name of a module, and disable all others.
    let lone_words = level.split(',').filter(|part| !part.contains(['=', '[', ']', '{', '}']));
    for word in lone_words {
        if word.is_empty() || word.parse::<LevelFilter>().is_err() {
            return Err(LoggingError::Level { level: word.to_owned(), source: None });
        }
    }
    let invalid = |source| LoggingError::Level { level: level.to_owned(), source: Some(source) };
    let level = &log_levels::limit_to_build(level);
    // The setting is checked alone first, so that an error refers only to what the user wrote.
    EnvFilter::try_new(level).map_err(invalid)?;
    EnvFilter::try_new(format!("{QUIET},{}{level}", for_all_crates(level))).map_err(invalid)
}

/// Repeats the directives for [`NODE`] and its modules for the crates that contain these. Each ends with a comma.
fn for_all_crates(level: &str) -> String {
    let mut directives: Vec<(&str, &str)> = level
        .split(',')
        .filter_map(|directive| directive.strip_prefix(NODE))
        .filter_map(|rest| Some(rest.split_at(rest.find(['=', '['])?)))
        .collect();
    // Of two directives with the same target the later one counts, and that must be the more specific one.
    directives.sort_by_key(|(module, _)| module.len());
    let mut repeated = String::new();
    for (module, setting) in directives {
        for (place, target) in MODULES {
            let below = module.strip_prefix(place).or(place.starts_with(module).then_some(""));
            if let Some(below) = below {
                repeated.extend([target, below, setting, ","]);
            }
        }
    }
    repeated
}

#[cfg(test)]
mod tests {
    use tracing::Level;

    use super::*;

    #[test]
    fn levels_of_node_modules_reach_their_crates() {
        let level = "error,reckon_node::raft=debug,reckon_node::security=info,reckon_node::log=debug,reckon_node=warn";
        let subscriber = tracing_subscriber::registry().with(filter(level).unwrap());
        tracing::subscriber::with_default(subscriber, || {
            assert!(tracing::enabled!(target: "reckon_raft::proposer", Level::DEBUG));
            assert!(tracing::enabled!(target: "reckon_log::writer", Level::DEBUG));
            assert!(tracing::enabled!(target: "reckon_net::security::reload", Level::INFO));
            assert!(tracing::enabled!(target: "reckon_grpc_data::streams", Level::WARN));
            assert!(tracing::enabled!(target: "reckon_kurrentdb::streams", Level::WARN));
            assert!(!tracing::enabled!(target: "reckon_requests::forward", Level::INFO));
            assert!(!tracing::enabled!(target: "reckon_member::node", Level::INFO));
            assert!(!tracing::enabled!(target: "tonic", Level::WARN));
        });
    }

    #[test]
    fn library_logs_are_limited_unless_named() {
        assert!(filter("info").unwrap().to_string().contains("openraft=warn"));
        let named = filter("info,openraft=debug").unwrap().to_string();
        assert!(named.contains("openraft=debug") && !named.contains("openraft=warn"), "{named}");
    }

    #[test]
    fn invalid_level_is_refused_by_name() {
        for (level, wrong) in [
            ("info,reckon_node=loud", "reckon_node=loud"),
            ("infoo", "infoo"),
            ("info,loud", "loud"),
            ("", "``"),
        ] {
            let error = filter(level).unwrap_err().to_string();
            assert!(error.contains(wrong), "{error}");
        }
    }
}
