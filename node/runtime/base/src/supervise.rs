//! Restarts background tasks that panic. Each panic is logged and counted.

use std::time::Duration;

use tokio::task::JoinHandle;

use crate::metrics::Metrics;
use crate::task;

/// Runs a task until it ends by itself. Restarts it after a short pause when it panics.
pub async fn supervise<F>(task: &'static str, metrics: Metrics, mut begin: impl FnMut() -> F + Send)
where
    F: Future<Output = ()> + Send + 'static,
{
    restart_after_panics(task, metrics, &mut || task::spawn(begin())).await;
}

async fn restart_after_panics(
    task: &'static str,
    metrics: Metrics,
    start: &mut (dyn FnMut() -> JoinHandle<()> + Send),
) {
    loop {
        match start().await {
            Err(error) if error.is_panic() => {
                tracing::error!(%error, task, "a background task panicked and is restarted");
                metrics.count_restart(task);
                tokio::time::sleep(PAUSE).await;
            }
            // The task has ended, or the runtime is shutting down.
            Ok(()) | Err(_) => return,
        }
    }
}

/// The pause before a restart: a task that fails at once must not occupy a processor.
const PAUSE: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn panicked_task_is_restarted_and_counted() {
        let metrics = Metrics::new("tested");
        let runs = Arc::new(AtomicU32::new(0));
        let counted = Arc::clone(&runs);
        supervise("recorder", metrics.clone(), move || {
            let runs = Arc::clone(&counted);
            async move { assert!(runs.fetch_add(1, Ordering::Relaxed) == 2, "not yet") }
        })
        .await;
        assert_eq!(runs.load(Ordering::Relaxed), 3);
        let rendered = metrics.encode();
        assert!(
            rendered.contains("reckon_task_restarts_total{task=\"recorder\",store=\"tested\"} 2")
        );
    }
}
