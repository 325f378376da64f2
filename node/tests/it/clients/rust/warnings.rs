//! The warnings that the client logs during one step.

use std::cell::RefCell;
use std::io;
use std::sync::Once;

use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt as _;

const NAMES: [(&str, &str); 4] = [
    ("is ignored", "ignored"),
    ("encoded twice", "twice"),
    ("is used unchecked", "unchecked"),
    ("is not saved", "unsaved"),
];

tokio::task_local! {
    static LOGGED: RefCell<Vec<String>>;
}

/// Also returns the names of the warnings, or the text of an unknown one.
pub async fn capture<T>(step: impl Future<Output = T>) -> (T, Vec<String>) {
    // With a subscriber of only this thread, another test could disable the warnings.
    static INSTALL: Once = Once::new();
    INSTALL.call_once(|| {
        let targets = Targets::new().with_target("reckon_api::client::warnings", Level::WARN);
        let subscriber = tracing_subscriber::fmt().with_writer(|| StepLog).finish().with(targets);
        tracing::subscriber::set_global_default(subscriber).unwrap();
    });
    LOGGED.scope(RefCell::default(), async { (step.await, LOGGED.with(RefCell::take)) }).await
}

struct StepLog;

impl io::Write for StepLog {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let line = String::from_utf8_lossy(bytes);
        let name = NAMES.iter().find(|(text, _)| line.contains(text)).map_or(&*line, |it| it.1);
        LOGGED.try_with(|logged| logged.borrow_mut().push(name.to_owned())).ok();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
