//! `reckon sink`: delivers the events of a subscription over HTTP, as CloudEvents.

mod batch;
mod cloud_event;
mod metrics;
mod request;
mod secrets;
mod span;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use batch::Batches;
use cloud_event::Mode;
use futures::FutureExt as _;
use metrics::Metrics;
use reckon_api::client::{ConsumerOptions, Progress};
use reckon_api::{Client, v1};
use reckon_program::probe::Probe;
use reckon_telemetry::Identity;
use request::{Requests, Target};
use tokio::sync::Notify;
use tracing::Level;

use crate::arguments::header::Header;
use crate::arguments::time::duration;
use crate::arguments::upcast::UpcastArgs;
use crate::failure::Failure;
use crate::output::{Output, logging};
use crate::process::{consumer_name, termination_signal};

/// The default of the definition's `concurrency`.
const CONCURRENCY_DEFAULT: u32 = 8;

/// The default of the definition's `timeout_ms`.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);

/// Deliver the events of a subscription over HTTP, as CloudEvents, to the sink in its definition.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The answer to a request decides what happens to the event:
  2xx                 the event is acknowledged
  400, 413, 415, 422  the event is parked, with the status and the answer's start as the reason
  410                 the sink is gone permanently: the program ends, undelivered events are kept
  429, 503, no connection
                      the service is unavailable: the event waits, and uses up no retry
  3xx, 401, 403, 404, 405, 407, 408, 421, 425, 501, 502, 504 and above, no answer in time
                      the same, but a retry is used up if the service accepts other events
  any other           the event is retried, and parked when no retry is left

No event is sent again before the time in Retry-After. The reason of a parked event has at most 200
characters of the answer. If a batch fails, its events are sent again one by one, so that only the
failing ones are parked. If a connection breaks, the request is sent once more at once: the sink may
have closed an idle connection.

Events of one key are sent one after the other. The attributes of a CloudEvent are id, source
(reckon/STORE/STREAM), type, subject (the stream), time, datacontenttype, reckonposition,
reckonversion, reckonattempt, partitionkey, correlationid and causationid. An erased event has no
data, and the attribute reckonerased. A schema version above 1 is in reckonschemaversion. With
--upcast, reckonupcasterror says why an event has an older one. The trace context of the append is
in traceparent.
Spans and logs are exported if OTEL_EXPORTER_OTLP_ENDPOINT is set.

For https the system's certificates are trusted, or those in SSL_CERT_FILE. Changes of the sink in
the subscription's definition take effect at once.

Examples:
  reckon sink billing
  reckon sink billing --probe-listen '[::]:8080' --header-env authorization=TOKEN -o json")]
pub struct Sink {
    /// The name of the subscription.
    subscription: String,
    /// The store's name in the source attribute of every event. Default: the store's cluster id, which needs the right
    /// `cluster/read`.
    #[arg(long, value_name = "NAME", env = "RECKON_STORE")]
    store: Option<String>,
    /// A header of every request, in addition to those in the definition. Can be repeated.
    #[arg(long = "header", value_name = "NAME=VALUE")]
    headers: Vec<Header>,
    /// A header whose value is in an environment variable, for secrets. Can be repeated.
    #[arg(long = "header-env", value_name = "NAME=VARIABLE")]
    headers_env: Vec<Header>,
    #[command(flatten)]
    conversion: UpcastArgs,
    /// The address on which to serve /healthz and /metrics.
    #[arg(long, value_name = "ADDRESS:PORT", env = "RECKON_PROBE_LISTEN")]
    probe_listen: Option<SocketAddr>,
    /// How long to wait for requests in progress at the end.
    #[arg(long, value_name = "TIME", default_value = "25s", value_parser = duration)]
    drain_timeout: Duration,
    /// The log level: error, warn, info or debug. In a release, trace shows the same as debug.
    #[arg(long, value_name = "LEVEL", env = "RECKON_LOG_LEVEL", default_value = "info")]
    log_level: Level,
}

impl Sink {
    pub async fn run(self, client: &Client, output: &Output) -> Result<(), Failure> {
        let termination_signal = termination_signal()?;
        logging::init(output.is_json(), self.log_level);
        let metrics = Metrics::default();
        // Start the probe port first, so that it also answers while the store is unavailable.
        let _probe = match self.probe_listen {
            Some(address) => {
                Some(Probe::start(address, metrics.registry.clone()).map_err(Failure::Runtime)?)
            }
            None => None,
        };
        let mut sink = self.definition(client).await?;
        let store = match &self.store {
            Some(store) => store.clone(),
            None => client.members().await?.cluster_id,
        };
        let identity =
            Identity { service: "reckon-sink", instance: consumer_name(), store: store.clone() };
        reckon_telemetry::configure(&identity, None);
        let terminated = termination_signal.shared();
        let ended = async {
            loop {
                let delivering = self.deliver(client, sink, &store, &metrics, terminated.clone());
                Box::pin(delivering).await?;
                if terminated.clone().now_or_never().is_some() {
                    return Ok(());
                }
                sink = self.definition(client).await?;
            }
        };
        let ended = ended.await;
        tracing::info!("ended");
        reckon_telemetry::finish();
        ended
    }

    /// Delivers events until `terminated` completes, or the definition has another sink.
    async fn deliver(
        &self,
        client: &Client,
        sink: v1::Sink,
        store: &str,
        metrics: &Metrics,
        terminated: impl Future<Output = ()>,
    ) -> Result<(), Failure> {
        let batch_max = sink.batch_max.max(1) as usize;
        let concurrency = or_default(sink.concurrency, CONCURRENCY_DEFAULT) as usize;
        let target = Target {
            mode: if batch_max > 1 { Mode::Batch } else { Mode::of(sink.mode()) },
            headers: request::headers(&sink.headers, &self.headers, &self.headers_env)?,
            timeout: match sink.timeout_ms {
                0 => TIMEOUT_DEFAULT,
                timeout_ms => Duration::from_millis(timeout_ms),
            },
            url: sink.url.clone(),
            store: store.to_owned(),
        };
        // The other parts of the URL often contain a secret.
        let uri = target.url.parse::<http::Uri>().ok();
        tracing::info!(
            subscription = self.subscription, host = uri.as_ref().and_then(http::Uri::host), mode = ?target.mode, batch_max, concurrency,
            "delivering"
        );
        let requests = Arc::new(Requests::new(target, metrics.clone())?);
        let changed = Arc::new(Notify::new());
        let change = Arc::clone(&changed);
        let consumer = client
            .consumer(self.subscription.as_str())
            .options(ConsumerOptions {
                name: consumer_name(),
                // The consumer handles one event of a key at a time, so a full batch needs `batch_max` keys.
                concurrency: concurrency * batch_max,
                drain_timeout: self.drain_timeout,
                ..ConsumerOptions::default()
            })
            .upcast(self.conversion.upcast)
            .accept_unconverted(self.conversion.accept_unconverted)
            // Each request has its own timeout, and would continue after its handler is dropped.
            .extend_for(Duration::MAX)
            .observe(move |progress| {
                if has_other_sink(&progress, &sink) {
                    change.notify_one();
                }
                log_progress(progress);
            });
        let batches = Batches::new(Arc::clone(&requests), batch_max, concurrency);
        let mut gone = None;
        let until_end = async {
            tokio::select! {
                () = terminated => {}
                () = changed.notified() => tracing::info!("the sink in the definition has changed"),
                answer = requests.wait_until_gone() => {
                    tracing::error!(answer, "the sink is gone permanently: the program ends");
                    gone = Some(answer);
                }
            }
        };
        let ended = consumer.run(|delivery| batches.deliver(delivery), until_end).await;
        match gone {
            Some(answer) => {
                Err(Failure::SinkGone { subscription: self.subscription.clone(), answer })
            }
            None => Ok(ended?),
        }
    }

    /// Requests the sink from the subscription's definition.
    async fn definition(&self, client: &Client) -> Result<v1::Sink, Failure> {
        let subscription = Some(v1::SubscriptionRef::named(&self.subscription));
        let request = v1::GetSubscriptionRequest { subscription };
        let definition = client.get_subscription(request).await?.definition.unwrap_or_default();
        definition.sink.ok_or_else(|| {
            Failure::usage(format!(
                "`{0}` has no sink: set one with `reckon subscription update {0} --sink-url URL`",
                self.subscription
            ))
        })
    }
}

fn has_other_sink(progress: &Progress, sink: &v1::Sink) -> bool {
    let definition = match progress {
        Progress::Opened(opened) => {
            opened.subscription.as_ref().and_then(|it| it.definition.as_ref())
        }
        Progress::Updated(definition) => Some(&**definition),
        _ => None,
    };
    definition.is_some_and(|definition| definition.sink.as_ref() != Some(sink))
}

fn log_progress(progress: Progress) {
    match progress {
        Progress::Opened(opened) => tracing::info!(standby = opened.standby, "consuming"),
        Progress::Standby(standby) => {
            tracing::info!(standby, "the consumer's standby state has changed");
        }
        Progress::Interrupted(error) => tracing::warn!(%error, "waiting for the store"),
        _ => {}
    }
}

const fn or_default(value: u32, default: u32) -> u32 {
    if value == 0 { default } else { value }
}
