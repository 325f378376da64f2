//! Reads the requests of one call, and starts their items.

use std::pin::pin;

use futures::stream::FuturesUnordered;
use futures::{StreamExt as _, future};
use reckon_api::{Reason, v1};
use reckon_base::{limits, task};
use reckon_requests::budgeted::Requests;
use reckon_requests::guard::Permit;
use reckon_requests::stall;
use tokio::time::Instant;
use tonic::Status;

use crate::MultiplexerService;
use crate::executor::ItemExecutor;
use crate::outbox::{Outbox, Slot};

/// The receiving side of one call.
pub struct Receiver {
    pub service: MultiplexerService,
    /// `None`: the node checks no rights.
    pub permit: Option<Permit>,
    pub is_traced: bool,
    pub outbox: Outbox,
    /// All items below this number are started.
    pub next_number: u64,
}

impl Receiver {
    /// Runs until the client ends its requests, its permit lapses, or the node cannot serve it any more.
    pub async fn run(mut self, mut requests: Requests<v1::MultiplexRequest>) {
        let node = self.service.admission.node().clone();
        let permit = self.permit.clone();
        let lapse = pin!(async {
            match permit {
                Some(permit) => permit.lapse(v1::MultiplexRequest::default()).await,
                None => future::pending().await,
            }
        });
        let ended = tokio::select! {
            biased;
            status = stall::end_of_appends(&node) => Err(status),
            status = lapse => Err(status),
            ended = self.receive(&mut requests) => ended,
        };
        if let Err(cause) = ended {
            self.outbox.decline_from(self.next_number, cause);
        }
    }

    async fn receive(
        &mut self,
        requests: &mut Requests<v1::MultiplexRequest>,
    ) -> Result<(), Status> {
        let mut next = requests.message().await?;
        if next.is_some() {
            self.outbox.confirm_call(self.is_traced);
        }
        while let Some(request) = next {
            check_item_count(request.items.len())?;
            let arrived_at = Instant::now();
            let mut items = request.items.into_iter();
            while items.len() > 0 {
                let count = items.len().min(limits::MULTIPLEXED_ITEMS_PER_TASK);
                let slots = self.outbox.reserve(count).await;
                if let Some(permit) = &mut self.permit {
                    permit.refresh_if_outdated().await?;
                }
                self.start(slots.into_iter().zip(&mut items).collect(), arrived_at);
            }
            next = requests.message().await?;
        }
        Ok(())
    }

    /// One task executes these items concurrently. It ends early if the client cancels the call.
    fn start(&mut self, items: Vec<(Slot, v1::MultiplexedItem)>, arrived_at: Instant) {
        let first_number = self.next_number;
        self.next_number += items.len() as u64;
        let executor = ItemExecutor::new(self.service.clone(), self.permit.as_ref(), arrived_at);
        let outbox = self.outbox.clone();
        task::spawn(async move {
            let executor = &executor;
            let running = (first_number..).zip(items).map(|(number, (slot, item))| async move {
                slot.fill(number, executor.execute(item).await);
            });
            let running: FuturesUnordered<_> = running.collect();
            tokio::select! {
                biased;
                () = running.collect::<()>() => {}
                () = outbox.closed() => {}
            }
        });
    }
}

/// A decoded item is much larger than an empty one on the wire, and stays in memory until the call has room for it.
fn check_item_count(count: usize) -> Result<(), Status> {
    let maximum = limits::MULTIPLEXED_IN_FLIGHT_MAX;
    if count <= maximum {
        return Ok(());
    }
    Err(Reason::LimitExceeded.status(
        format!("the request has {count} items, the maximum is {maximum}"),
        [
            ("field", "items".to_owned()),
            ("limit", "multiplexed_items".to_owned()),
            ("value", count.to_string()),
            ("maximum", maximum.to_string()),
        ],
    ))
}
