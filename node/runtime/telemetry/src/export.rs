//! The exporters of the process.

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use opentelemetry::KeyValue;
use opentelemetry::logs::{Logger as _, LoggerProvider as _};
use opentelemetry::trace::TracerProvider as _;
use opentelemetry_otlp::{
    LogExporter, SpanExporter, WithExportConfig as _, WithHttpConfig as _, WithTonicConfig as _,
};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::logs::{SdkLogger, SdkLoggerProvider};
use opentelemetry_sdk::resource::TelemetryResourceDetector;
use opentelemetry_sdk::trace::{SdkTracer, SdkTracerProvider};
use parking_lot::RwLock;
use tonic::metadata::MetadataMap;
use tracing::{Event, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

use crate::destination::{Destination, Otlp, Protocol, Signal};
use crate::log_record::{self, Hide};
use crate::variables;

/// How long each exporter may take for its last batch.
const FINISH_TIMEOUT: Duration = Duration::from_secs(1);

static TRACES: RwLock<Option<Arc<Traces>>> = RwLock::new(None);
/// Whether [`TRACES`] has a value. Every call reads this.
static EXPORTS_TRACES: AtomicBool = AtomicBool::new(false);
static LOGS: RwLock<Option<Arc<Logs>>> = RwLock::new(None);

/// The process, as a collector shows it.
#[derive(Debug, Clone)]
pub struct Identity {
    /// The default of `OTEL_SERVICE_NAME`.
    pub service: &'static str,
    pub instance: String,
    /// Empty if it is unknown.
    pub store: String,
}

pub(crate) struct Traces {
    provider: SdkTracerProvider,
    pub tracer: SdkTracer,
    /// Whether calls without a trace context are offered to the sampler.
    pub samples_roots: bool,
}

struct Logs {
    provider: SdkLoggerProvider,
    logger: SdkLogger,
}

/// Builds an exporter. Their builders have no common trait.
macro_rules! exporter {
    ($kind:ty, $to:expr) => {
        match $to.protocol {
            Protocol::Grpc => <$kind>::builder()
                .with_tonic()
                .with_channel($to.channel()?)
                .with_metadata(MetadataMap::from_headers($to.headers))
                .with_timeout($to.timeout)
                .with_protocol(opentelemetry_otlp::Protocol::Grpc)
                .build()?,
            Protocol::Http => <$kind>::builder()
                .with_http()
                .with_http_client($to.http_client()?)
                .with_timeout($to.timeout)
                .with_endpoint($to.url.to_string())
                .with_protocol(opentelemetry_otlp::Protocol::HttpBinary)
                .build()?,
        }
    };
}

/// Replaces the exporters by those that `explicit` and the variables ask for. Invalid settings are logged, and change
/// nothing. Blocks while the old exporters send their last batch.
pub fn configure(identity: &Identity, explicit: Option<&Otlp>) {
    for (name, value) in std::env::vars_os() {
        if let Some(why) =
            variables::describe_ignored(&name.to_string_lossy(), &value.to_string_lossy())
        {
            tracing::warn!(why, "a setting of OTLP is ignored");
        }
    }
    match build(identity, explicit) {
        Ok((traces, logs)) => {
            let exports = (traces.is_some(), logs.is_some());
            replace(traces, logs);
            if exports != (false, false) {
                tracing::info!(spans = exports.0, logs = exports.1, "exporting by OTLP");
            }
        }
        Err(error) => tracing::error!(%error, "the settings of OTLP are invalid, and are ignored"),
    }
}

/// Sends the last spans and logs, and ends the export. Blocks for at most two seconds.
pub fn finish() {
    replace(None, None);
}

fn replace(traces: Option<Traces>, logs: Option<Logs>) {
    EXPORTS_TRACES.store(traces.is_some(), Ordering::Relaxed);
    let traces = std::mem::replace(&mut *TRACES.write(), traces.map(Arc::new));
    let logs = std::mem::replace(&mut *LOGS.write(), logs.map(Arc::new));
    // The library logs what it could not send.
    let _ = traces.map(|old| old.provider.shutdown_with_timeout(FINISH_TIMEOUT));
    let _ = logs.map(|old| old.provider.shutdown_with_timeout(FINISH_TIMEOUT));
}

pub(crate) fn traces() -> Option<Arc<Traces>> {
    EXPORTS_TRACES.load(Ordering::Relaxed).then(|| TRACES.read().clone())?
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().map(|it| it.trim().to_owned()).filter(|it| !it.is_empty())
}

fn build(
    identity: &Identity,
    explicit: Option<&Otlp>,
) -> Result<(Option<Traces>, Option<Logs>), Box<dyn Error>> {
    variables::check_batches(variable)?;
    let spans = match Destination::of(Signal::Traces, explicit, variable)? {
        Some(to) => Some(exporter!(SpanExporter, to)),
        None => None,
    };
    let logs = match Destination::of(Signal::Logs, explicit, variable)? {
        Some(to) => Some(exporter!(LogExporter, to)),
        None => None,
    };
    let traces = spans.map(|exporter| {
        let builder = SdkTracerProvider::builder().with_resource(resource(identity));
        let provider = builder.with_batch_exporter(exporter).build();
        let samples_roots =
            std::env::var("OTEL_TRACES_SAMPLER").is_ok_and(|it| variables::is_sampler(&it));
        Traces { tracer: provider.tracer("reckon"), provider, samples_roots }
    });
    let logs = logs.map(|exporter| {
        let builder = SdkLoggerProvider::builder().with_resource(resource(identity));
        let provider = builder.with_batch_exporter(exporter).build();
        Logs { logger: provider.logger(""), provider }
    });
    Ok((traces, logs))
}

/// Later attributes replace earlier ones.
fn resource(identity: &Identity) -> Resource {
    let own = [
        ("service.name", identity.service),
        ("service.version", env!("CARGO_PKG_VERSION")),
        ("service.instance.id", &identity.instance),
        ("reckon.store", &identity.store),
    ];
    let own = own.into_iter().filter(|(_, value)| !value.is_empty());
    let given = variable("OTEL_RESOURCE_ATTRIBUTES").unwrap_or_default();
    Resource::builder_empty()
        .with_attributes(own.map(|(key, value)| KeyValue::new(key, value.to_owned())))
        .with_detector(Box::new(TelemetryResourceDetector))
        .with_attributes(
            variables::pairs(&given).flatten().map(|(key, value)| KeyValue::new(key, value)),
        )
        .with_attributes(variable("OTEL_SERVICE_NAME").map(|it| KeyValue::new("service.name", it)))
        .build()
}

/// The layer that exports log lines, without the secrets that its function hides.
#[derive(Debug)]
pub struct LogExport(pub Hide);

impl<S: Subscriber> Layer<S> for LogExport {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        // The export uses the other libraries, so each of their lines could cause the next one.
        let target = event.metadata().target();
        if !target.starts_with("reckon") && !target.starts_with("openraft") {
            return;
        }
        let logs = LOGS.read().clone();
        if let Some(logs) = logs {
            let mut record = logs.logger.create_log_record();
            log_record::fill(&mut record, event, self.0);
            logs.logger.emit(record);
        }
    }
}
