//! A call of `Multiplexer.Multiplex` without the client's retries and fallbacks.

use bytes::Bytes;
use futures::channel::mpsc;
use prost::Message;
use reckon_api::v1::multiplexed_answer::Outcome;
use reckon_api::v1::multiplexer_client::MultiplexerClient;
use reckon_api::v1::{self, multiplexed_item};
use tonic::transport::Channel;
use tonic::{Request, Status, Streaming};

/// The encoded result of an item. `None`: the node has declined it.
pub type ItemAnswer = Result<Option<Bytes>, Status>;

/// A call that the node has confirmed.
#[derive(Debug)]
pub struct MultiplexedCall {
    requests: mpsc::UnboundedSender<v1::MultiplexRequest>,
    pub responses: Streaming<v1::MultiplexResponse>,
    pub confirmation: v1::MultiplexResponse,
    /// The leader that the last response has named.
    pub leader: String,
    next_number: u64,
    /// From this number on, the node executes no item.
    declined_from: u64,
}

impl MultiplexedCall {
    /// Opens a call with the headers of `request`.
    pub async fn open(channel: Channel, request: Request<()>) -> Result<Self, Status> {
        let (requests, outgoing) = mpsc::unbounded();
        requests.unbounded_send(v1::MultiplexRequest::default()).unwrap();
        let opened = MultiplexerClient::new(channel).multiplex(request.map(|()| outgoing)).await?;
        let mut responses = opened.into_inner();
        let confirmation = responses.message().await?.ok_or_else(ended)?;
        let declined_from = confirmation.declined_from.unwrap_or(u64::MAX);
        Ok(Self {
            requests,
            responses,
            confirmation,
            leader: String::new(),
            next_number: 0,
            declined_from,
        })
    }

    /// Sends one request, and returns the number of its first item.
    pub fn send(&mut self, items: Vec<v1::MultiplexedItem>) -> u64 {
        let first = self.next_number;
        self.next_number += items.len() as u64;
        // The responses show why a call has ended.
        let _ = self.requests.unbounded_send(v1::MultiplexRequest { items });
        first
    }

    /// Waits for the answer to an item, and drops those to earlier ones. The outer error is that of the call.
    pub async fn answer_to(&mut self, number: u64) -> Result<ItemAnswer, Status> {
        while number < self.declined_from {
            let response = self.responses.message().await?.ok_or_else(ended)?;
            self.declined_from = response.declined_from.unwrap_or(self.declined_from);
            self.leader = response.leader;
            if let Some(answer) = response.answers.into_iter().find(|it| it.number == number) {
                return Ok(match answer.outcome {
                    Some(Outcome::Result(result)) => Ok(Some(result)),
                    Some(Outcome::Failed(failure)) => Err(failure.into()),
                    None => Ok(None),
                });
            }
        }
        Ok(Ok(None))
    }

    /// Sends one item, and returns its answer.
    pub async fn exchange(&mut self, item: v1::MultiplexedItem) -> ItemAnswer {
        let number = self.send(vec![item]);
        self.answer_to(number).await.expect("the call answers its item")
    }

    /// `None`: the item is declined.
    pub async fn append(
        &mut self,
        request: &v1::AppendRequest,
    ) -> Result<Option<v1::AppendResponse>, Status> {
        Ok(self.exchange(append_item(request)).await?.map(|it| Message::decode(it).unwrap()))
    }

    /// `None`: the item is declined.
    pub async fn read(
        &mut self,
        request: &v1::ReadRequest,
    ) -> Result<Option<v1::ShortRead>, Status> {
        Ok(self.exchange(read_item(request)).await?.map(decode_short_read))
    }

    /// Returns the status with which the node ends the call.
    pub async fn wait_for_end(mut self) -> Status {
        self.answer_to(self.next_number)
            .await
            .expect("the node declines further items first")
            .unwrap();
        loop {
            match self.responses.message().await {
                Ok(response) => assert!(response.is_some(), "the call has ended without a cause"),
                Err(status) => return status,
            }
        }
    }
}

pub fn append_item(request: &v1::AppendRequest) -> v1::MultiplexedItem {
    let request = multiplexed_item::Request::Append(request.encode_to_vec().into());
    v1::MultiplexedItem { request: Some(request), ..Default::default() }
}

pub fn read_item(request: &v1::ReadRequest) -> v1::MultiplexedItem {
    let request = multiplexed_item::Request::Read(request.encode_to_vec().into());
    v1::MultiplexedItem { request: Some(request), ..Default::default() }
}

/// Its events have all their fields.
pub fn decode_short_read(result: Bytes) -> v1::ShortRead {
    let mut read = v1::ShortRead::decode(result).unwrap();
    read.restore_repetitions();
    read
}

fn ended() -> Status {
    Status::unavailable("the node has ended the call")
}
