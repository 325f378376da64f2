//! The stages that requests pass. All services of a node share them, and each service keeps those that it uses.

use std::sync::Arc;
use std::time::Duration;

use reckon_base::metrics::Metrics;
use reckon_data::schemas::Registry;
use reckon_member::node::Node;

use crate::admission::Admission;
use crate::decide::Executor;
use crate::forward::Forwarder;
use crate::leading::Router;
use crate::prepare::Preparer;
use crate::upcast::Upcasts;

/// The limits of client requests.
#[derive(Debug, Clone)]
pub struct Options {
    /// The timeout of a request that has no deadline.
    pub request_timeout: Duration,
    pub appends_in_flight_max: usize,
    /// How many index entries and records the check of one append condition may read.
    pub condition_work_max: usize,
}

/// The stages of one node.
#[derive(Debug)]
pub struct Pipeline {
    pub admission: Arc<Admission>,
    pub router: Arc<Router>,
    pub preparer: Arc<Preparer>,
    pub executor: Arc<Executor>,
    pub upcasts: Upcasts,
}

impl Pipeline {
    pub fn new(node: &Node, metrics: &Metrics, options: &Options) -> Self {
        let admission = Arc::new(Admission::new(node.clone(), metrics.clone(), options));
        let forwarder = Forwarder::new(node.environment().dial.clone());
        let router = Arc::new(Router::new(Arc::clone(&admission), forwarder));
        let registry = Registry::new(node.environment().memory.limit());
        let upcasts = Upcasts::new(registry.clone(), metrics.upcasts().clone());
        let preparer = Arc::new(Preparer::new(
            node.clone(),
            metrics.clone(),
            registry,
            options.condition_work_max,
        ));
        let executor = Arc::new(Executor::new(admission.clone(), router.clone(), preparer.clone()));
        Self { admission, router, preparer, executor, upcasts }
    }
}
