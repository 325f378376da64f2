//! The handlers that `service-cases.json` names.

use std::cell::RefCell;
use std::error::Error as StdError;
use std::fmt;
use std::future::pending;
use std::sync::mpsc;
use std::time::Duration;

use reckon_api::client::{ConsumerOptions, Error, IntoSettlement as _, Progress, Settlement};
use reckon_api::v1;
use tokio::time::sleep;

use super::steps::Steps;

impl Steps {
    pub async fn consume(
        &self,
        in_batches: bool,
        handler: &str,
        extend_for_ms: Option<&str>,
    ) -> Result<(), Error> {
        let extend_for = extend_for_ms.map(|ms| Duration::from_millis(ms.parse().unwrap()));
        let (report, reports) = mpsc::channel();
        let consumer = self
            .client
            .consumer(self.name.as_str())
            .options(ConsumerOptions {
                concurrency: 1,
                until_caught_up: true,
                ..Default::default()
            })
            .extend_for(extend_for.unwrap_or(ConsumerOptions::EXTEND_FOR_DEFAULT))
            .wait_for_retries(true)
            .upcast(true)
            .accept_unconverted(self.accept_unconverted)
            .observe(move |progress| report.send(progress).unwrap());
        // The consumer would turn a panic into a retry.
        let unknown = RefCell::new(None);
        let handle = async |batch: Vec<v1::Delivery>| {
            let versions: Vec<_> =
                batch.iter().map(|it| self.version_of(it.event.as_ref().unwrap())).collect();
            let attempt = versions.iter().position(|it| it == "1").map(|at| batch[at].attempt);
            let settlement = match (attempt, handler) {
                (Some(_), "hanging" | "tuning") => pending().await,
                (None, "tuning") => {
                    self.update(&["ackTimeoutMs=300"]).await.map(drop).into_settlement()
                }
                (Some(1), "unfinished") => return None,
                (Some(1), _) => self.act(handler).await.unwrap_or_else(|| {
                    unknown.replace(Some(handler));
                    Settlement::Skip
                }),
                _ => Settlement::Ack,
            };
            if settlement == Settlement::Ack {
                self.say(versions.join("+"));
            }
            Some(settlement)
        };
        let handle = &handle;
        if in_batches {
            let settle = |batch| async move { handle(batch).await.unwrap() };
            Box::pin(consumer.run_batches(100, settle, pending())).await?;
        } else {
            Box::pin(consumer.run_while(|delivery| handle(vec![delivery]), pending())).await?;
        }
        assert_eq!(unknown.take(), None, "unknown handler");
        for progress in reports {
            self.warn_if(
                matches!(progress, Progress::Failed { .. } | Progress::Hung { .. }),
                "failed",
            );
        }
        Ok(())
    }

    /// `None`: the name is unknown.
    async fn act(&self, handler: &str) -> Option<Settlement> {
        let explain = |text: &str| {
            let error = anyhow::anyhow!("RouteError: no route").context(text.to_owned());
            Settlement::explain(&*error)
        };
        Some(match handler {
            "ok" => Settlement::Ack,
            "chain" => Settlement::retry(explain("BillingError: no bill")),
            "long" => Settlement::retry(explain(&format!("BillingError: {}", "é".repeat(2000)))),
            "group" => {
                // An error has one source, so a group is a chain.
                let errors =
                    anyhow::anyhow!("RouteError: no route").context("BillingError: no bill");
                Settlement::retry(Settlement::explain(&*errors.context("two errors")))
            }
            "park" => Settlement::park(explain("not today")),
            "delay" => {
                Settlement::Retry { reason: "busy".into(), after: Some(Duration::from_millis(100)) }
            }
            "cancelled" => {
                let task = tokio::spawn(pending::<()>());
                task.abort();
                task.await.into_settlement()
            }
            "unprintable" => Err::<(), _>(Broken::Unprintable).into_settlement(),
            "circular" => Settlement::retry(Settlement::explain(&Broken::Circular)),
            "foreign" => std::panic::panic_any(7),
            "deferred" => tokio::spawn(async { Err::<(), _>("no route") }).await.into_settlement(),
            "slow" => {
                sleep(Duration::from_millis(3500)).await;
                Settlement::Ack
            }
            _ => return None,
        })
    }
}

#[derive(Debug)]
enum Broken {
    Unprintable,
    Circular,
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unprintable => Err(fmt::Error),
            Self::Circular => f.write_str("again"),
        }
    }
}

impl StdError for Broken {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        Some(self)
    }
}
