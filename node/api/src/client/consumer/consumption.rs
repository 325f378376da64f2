//! One call of `Consume`: it receives events, requests more and reports results.
//!
//! This module does not depend on handlers or on the order within keys, and it does not reopen a broken call.

use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Streaming;

use crate::client::call::within;
use crate::client::endpoints::Target;
use crate::client::{Client, Error, subscriptions};
use crate::v1::{self, consume_request, consume_response, demand};

/// A consumer of a subscription for the duration of one call. The caller must keep the order within keys: either use a
/// `key_window` of 1, or follow the rule of `Delivery.epoch`. [`Client::consumer`] does this automatically.
///
/// Dropping the value ends the call. Events that are not settled are redelivered.
#[derive(Debug)]
pub struct Consumption {
    client: Client,
    target: Target,
    opened: v1::ConsumerOpened,
    /// The messages for the server. Unbounded, because the number of results is limited by the number of requested
    /// events. `None` after [`Consumption::finish`].
    requests: Option<mpsc::UnboundedSender<v1::ConsumeRequest>>,
    answers: Streaming<v1::ConsumeResponse>,
}

/// A message to a consumer.
#[derive(Debug, Clone, PartialEq)]
pub enum Consumed {
    /// Events, at least one.
    Deliveries(Vec<v1::Delivery>),
    /// All stored events have been delivered, to this or to other consumers, whether they are settled or not.
    CaughtUp {
        /// All events below this position have been delivered.
        next_position: u64,
    },
    /// True: the consumer is on standby. False: it is active now.
    Standby(bool),
}

/// Any message of a call.
pub(super) enum Received {
    Consumed(Consumed),
    Definition(Box<v1::SubscriptionDefinition>),
}

impl Client {
    /// Opens one call of `Consume` and waits until the server has confirmed it. Retries on other endpoints within the
    /// client's deadline.
    pub async fn consume(&self, open: v1::OpenConsumer) -> Result<Consumption, Error> {
        self.until_answered(|target, timeout| {
            let open = open.clone();
            async move {
                let (requests, outgoing) = mpsc::unbounded_channel();
                let first = consume_request::Message::Open(open);
                // Cannot fail, because the receiver exists.
                let _ = requests.send(v1::ConsumeRequest { message: Some(first) });
                let opening = async {
                    // The request has no deadline, because the call has no end.
                    let mut answers = subscriptions(target.channel.clone())
                        .consume(UnboundedReceiverStream::new(outgoing))
                        .await?
                        .into_inner();
                    let first = answers.message().await?;
                    Ok((first.and_then(|first| first.message), answers))
                };
                let (first, answers) = within(&target.address, timeout, opening).await?;
                let opened = match first {
                    Some(consume_response::Message::Opened(opened)) => opened,
                    Some(_) => {
                        return Err(Error::Protocol {
                            message: "the first message to a consumer is not `opened`".to_owned(),
                        });
                    }
                    None => return Err(Error::ended(&target.address)),
                };
                let (client, requests) = (self.clone(), Some(requests));
                Ok(Consumption { client, target, opened, requests, answers })
            }
        })
        .await
    }
}

impl Consumption {
    /// Returns the server's first answer: the subscription, and whether the consumer is on standby.
    /// [`Self::next`] replaces its definition after an update.
    pub fn opened(&self) -> &v1::ConsumerOpened {
        &self.opened
    }

    /// Requests events. Does not wait. Has no effect after [`Self::finish`].
    pub fn demand(&self, demand: demand::Kind) {
        self.send(consume_request::Message::Demand(v1::Demand { kind: Some(demand) }));
    }

    /// Reports the results of deliveries. Does not wait. Has no effect after [`Self::finish`].
    pub fn settle(&self, settle: v1::Settle) {
        self.send(consume_request::Message::Settle(settle));
    }

    /// Closes this side of the call. The server processes the messages that were sent before, then ends the call.
    pub fn finish(&mut self) {
        self.requests = None;
    }

    /// Waits for the next message. Dropping the future loses no message. Returns `None` when the call has ended after
    /// [`Self::finish`]. After an error the call cannot be used any more; the client's next call goes to the leader
    /// that the server named, or to another endpoint.
    pub async fn next(&mut self) -> Result<Option<Consumed>, Error> {
        while let Some(received) = self.receive().await? {
            if let Received::Consumed(consumed) = received {
                return Ok(Some(consumed));
            }
        }
        Ok(None)
    }

    pub(super) async fn receive(&mut self) -> Result<Option<Received>, Error> {
        let consumed = loop {
            let error = match self.answers.message().await {
                Ok(Some(v1::ConsumeResponse { definition: Some(definition), .. })) => {
                    self.opened.subscription.get_or_insert_default().definition =
                        Some(definition.clone());
                    return Ok(Some(Received::Definition(Box::new(definition))));
                }
                Ok(Some(answer)) => match answer.message {
                    Some(consume_response::Message::Deliveries(v1::Deliveries { deliveries }))
                        if !deliveries.is_empty() =>
                    {
                        break Consumed::Deliveries(deliveries);
                    }
                    Some(consume_response::Message::CaughtUp(v1::CaughtUp {
                        next_position,
                        ..
                    })) => {
                        break Consumed::CaughtUp { next_position };
                    }
                    Some(consume_response::Message::Role(v1::ConsumerRole { standby })) => {
                        break Consumed::Standby(standby);
                    }
                    Some(consume_response::Message::Opened(_)) => Error::Protocol {
                        message: "a consumer received a second `opened`".to_owned(),
                    },
                    Some(consume_response::Message::Deliveries(_)) | None => continue,
                },
                Ok(None) if self.requests.is_none() => return Ok(None),
                Ok(None) => Error::ended(&self.target.address),
                Err(status) => Error::of_status(&self.target.address, &status),
            };
            self.client.shared.endpoints.choose_next(&self.target, &error);
            return Err(error);
        };
        Ok(Some(Received::Consumed(consumed)))
    }

    fn send(&self, message: consume_request::Message) {
        if let Some(requests) = &self.requests {
            // If this fails, the call has broken, and `next` returns the error.
            let _ = requests.send(v1::ConsumeRequest { message: Some(message) });
        }
    }
}
