//! Applies the file in `monitoring.file` while the node runs: the log level, and the export by OTLP.

use std::io;
use std::path::{Path, PathBuf};

use reckon_api::text;
use reckon_base::limits;
use reckon_telemetry::{Identity, Otlp, log_level};
use serde::Deserialize;

use crate::config::Config;
use crate::logging;

/// The operator mounts `spec.monitoring` here. No setting names it, because older versions refuse unknown settings.
const DEFAULT_FILE: &str = "/etc/reckon/monitoring.yaml";

/// The contents of the file.
#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Monitoring {
    log_level: Option<String>,
    otlp: Option<Otlp>,
}

struct Watcher {
    file: PathBuf,
    identity: Identity,
    /// The setting `logging.level`.
    default_level: String,
    applied: Monitoring,
    logged: Option<String>,
}

/// Applies the file, and starts the thread that applies its changes.
pub fn start(config: &Config) -> io::Result<()> {
    let named = Some(config.monitoring.file.clone()).filter(|it| !it.as_os_str().is_empty());
    let mut watcher = Watcher {
        file: named.unwrap_or_else(|| DEFAULT_FILE.into()),
        identity: Identity {
            service: "reckon-node",
            instance: config.node.name.clone(),
            store: config.node.store_name.clone(),
        },
        default_level: config.logging.level.clone(),
        applied: Monitoring::default(),
        logged: None,
    };
    watcher.look();
    if watcher.applied.otlp.is_none() {
        reckon_telemetry::configure(&watcher.identity, None);
    }
    std::thread::Builder::new().name("monitoring".to_owned()).spawn(move || {
        loop {
            std::thread::sleep(limits::MONITORING_LOOK_INTERVAL);
            watcher.look();
        }
    })?;
    Ok(())
}

impl Watcher {
    /// An invalid file is logged once, and changes nothing.
    fn look(&mut self) {
        let read = read(&self.file).map(|new| {
            if new.otlp != self.applied.otlp {
                reckon_telemetry::configure(&self.identity, new.otlp.as_ref());
            }
            self.applied = new;
        });
        let level = self.applied.log_level.as_ref().unwrap_or(&self.default_level);
        let error = read.and(log_level::update(level)).err();
        if error.is_some() && error != self.logged {
            tracing::error!(file = %self.file.display(), error, "the file of monitoring is ignored");
        }
        self.logged = error;
    }
}

fn read(file: &Path) -> Result<Monitoring, String> {
    match text::read_file(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Monitoring::default()),
        Err(error) => Err(error.to_string()),
        Ok(bytes) => parse(&bytes),
    }
}

fn parse(bytes: &[u8]) -> Result<Monitoring, String> {
    let yaml = text::read(bytes).map_err(|error| error.to_string())?;
    let parsed: Option<Monitoring> =
        serde_saphyr::from_str(&yaml).map_err(|error| describe(&error))?;
    let monitoring = parsed.unwrap_or_default();
    if let Some(level) = &monitoring.log_level {
        logging::filter(level).map_err(|error| format!("logLevel: {error}"))?;
    }
    Ok(monitoring)
}

/// Omits the quoted lines of the file, because the URL of a collector may have a password.
fn describe(error: &serde_saphyr::Error) -> String {
    reckon_security::secrets::hide(error.to_string().lines().next().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_as_people_save_them() {
        assert_eq!(parse(b""), Ok(Monitoring::default()));
        assert_eq!(parse(b"# nothing\n"), Ok(Monitoring::default()));
        let parsed = parse("\u{feff}logLevel: off\r\notlp:\r\n".as_bytes());
        assert_eq!(parsed, Ok(Monitoring { log_level: Some("off".to_owned()), otlp: None }));
        let quoted = parse(b"otlp: {endpoint: 'http://c', logs: 'false'}").unwrap();
        assert_eq!(quoted.otlp.unwrap().logs, Some(false));
    }

    #[test]
    fn invalid_files_name_their_field() {
        for (yaml, named) in [
            ("logLevel: loud", "logLevel: `loud`"),
            ("log_level: debug", "log_level"),
            ("otlp: {endpoint: 'http://ann:a secret@c', log: true}", "log"),
            ("otlp: {protocol: grpc}", "endpoint"),
            ("otlp: {endpoint: 'http://c', protocol: udp}", "udp"),
        ] {
            let error = parse(yaml.as_bytes()).unwrap_err();
            assert!(error.contains(named) && !error.contains("secret"), "{error}");
        }
    }
}
