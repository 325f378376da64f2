//! The tests of one service, with the node that most of them share.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use libtest_mimic::Trial;
use reckon_testkit::{NodeProcess, Store};
use tokio::runtime::Handle;

/// Defines tests. Their node starts with the first test that needs it, and stops when the suite and its tests are
/// dropped.
#[derive(Clone)]
pub struct Suite {
    name: &'static str,
    runtime: Handle,
    /// A test that takes longer fails, so that it does not block the other tests.
    timeout: Duration,
    store: Arc<OnceLock<Store>>,
}

impl Suite {
    pub fn new(name: &'static str, runtime: &Handle, timeout: Duration) -> Self {
        Self { name, runtime: runtime.clone(), timeout, store: Arc::default() }
    }

    /// Defines a test that gets a client of the shared node.
    pub fn with_shared_node<C, W>(&self, name: &str, test: fn(C) -> W) -> Trial
    where
        C: for<'a> From<&'a NodeProcess> + 'static,
        W: Future<Output = ()> + 'static,
    {
        self.define(name, move |suite| {
            let store = suite.store.get_or_init(|| {
                let store = Store::start(1);
                suite.runtime.block_on(store.ready());
                store
            });
            suite.run(async { test(C::from(&store.nodes[0])).await });
        })
    }

    /// Defines a test that starts its own store.
    pub fn with_own_store<W: Future<Output = ()> + 'static>(
        &self,
        name: &str,
        test: fn() -> W,
    ) -> Trial {
        self.define(name, move |suite| suite.run(test()))
    }

    fn define(&self, name: &str, test: impl FnOnce(&Self) + Send + 'static) -> Trial {
        let suite = self.clone();
        Trial::test(format!("{}::{name}", self.name), move || {
            test(&suite);
            Ok(())
        })
    }

    fn run(&self, test: impl Future<Output = ()>) {
        let limited = async { tokio::time::timeout(self.timeout, test).await };
        self.runtime.block_on(limited).expect("the test ends in time");
    }
}

/// Defines the tests of one module. The function's name is the test's name.
macro_rules! tests {
    ($suite:ident, $kind:ident, $module:ident: $($test:ident),+ $(,)?) => {
        [$($suite.$kind(concat!(stringify!($module), "::", stringify!($test)), $module::$test)),+]
    };
}

pub(crate) use tests;
