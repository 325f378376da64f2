//! Encodes and decodes messages by functions that only the crate of the message compiles.

use std::marker::PhantomData;
use std::pin::pin;

use bytes::{Buf as _, Bytes};
use futures::{FutureExt as _, stream};
use http_body_util::BodyExt as _;
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBody, EncodeBuf, Encoder};

use crate::connect::limits::MESSAGE_BUFFER_BYTES_MIN;

pub trait Encode: Send + Sync + 'static {
    fn write(&self, buffer: &mut EncodeBuf<'_>);
}

pub trait Decode: Sized + Send + Sync + 'static {
    fn read(bytes: Bytes) -> Result<Self, Status>;
}

/// A message of any type.
#[expect(missing_debug_implementations, reason = "the message is not known")]
pub struct Outgoing(Box<dyn Encode>);

pub fn outgoing(message: impl Encode) -> Outgoing {
    Outgoing(Box::new(message))
}

/// Encodes messages as gRPC frames them, into a buffer of their own.
pub fn frame_messages(messages: Vec<Outgoing>) -> Result<Bytes, Status> {
    let encoder = Direction(Messages::One, PhantomData);
    let messages = stream::iter(messages.into_iter().map(Ok));
    let mut body = pin!(EncodeBody::new_client(encoder, messages, None, None));
    let frame = body.frame().now_or_never().flatten().transpose()?;
    Ok(frame.and_then(|frame| frame.into_data().ok()).unwrap_or_default())
}

/// Implements [`Encode`] and [`Decode`] for messages of `prost`.
#[doc(hidden)]
#[macro_export]
macro_rules! wire_messages {
    ($($message:ty,)+) => {$(
        impl $crate::calls::codec::Encode for $message {
            fn write(&self, buffer: &mut ::tonic::codec::EncodeBuf<'_>) {
                buffer.reserve(::prost::Message::encoded_len(self));
                ::prost::Message::encode_raw(self, buffer);
            }
        }

        impl $crate::calls::codec::Decode for $message {
            fn read(bytes: ::bytes::Bytes) -> Result<Self, ::tonic::Status> {
                match ::prost::Message::decode(bytes) {
                    Ok(message) => Ok(message),
                    Err(error) => Err($crate::calls::codec::undecodable(&error)),
                }
            }
        }
    )+};
}

/// The status that gRPC prescribes for a message that cannot be parsed.
pub fn undecodable(error: &prost::DecodeError) -> Status {
    Status::internal(error.to_string())
}

impl Encode for Outgoing {
    fn write(&self, buffer: &mut EncodeBuf<'_>) {
        self.0.write(buffer);
    }
}

/// Leaves the decoding to the receiver of the bytes.
impl Decode for Bytes {
    fn read(bytes: Bytes) -> Result<Self, Status> {
        Ok(bytes)
    }
}

/// Sends messages of type `E`, and receives those of type `D`.
#[derive(Debug)]
pub struct WireCodec<E, D> {
    sends: Messages,
    receives: Messages,
    types: PhantomData<(E, D)>,
}

/// The number of messages in one direction of a call.
#[derive(Debug, Clone, Copy)]
pub(super) enum Messages {
    One,
    Many,
}

/// One direction of a [`WireCodec`].
#[derive(Debug)]
pub struct Direction<M>(Messages, PhantomData<M>);

impl<E, D> WireCodec<E, D> {
    pub(super) const fn new(sends: Messages, receives: Messages) -> Self {
        Self { sends, receives, types: PhantomData }
    }
}

impl<E, D> Default for WireCodec<E, D> {
    fn default() -> Self {
        Self::new(Messages::Many, Messages::Many)
    }
}

impl Messages {
    fn buffer(self) -> BufferSettings {
        match self {
            Self::One => BufferSettings::new(MESSAGE_BUFFER_BYTES_MIN, usize::MAX),
            Self::Many => BufferSettings::default(),
        }
    }
}

impl<E: Encode, D: Decode> Codec for WireCodec<E, D> {
    type Encode = E;
    type Decode = D;
    type Encoder = Direction<E>;
    type Decoder = Direction<D>;

    fn encoder(&mut self) -> Direction<E> {
        Direction(self.sends, PhantomData)
    }

    fn decoder(&mut self) -> Direction<D> {
        Direction(self.receives, PhantomData)
    }
}

impl<M: Encode> Encoder for Direction<M> {
    type Item = M;
    type Error = Status;

    fn encode(&mut self, message: M, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        message.write(buffer);
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        self.0.buffer()
    }
}

impl<M: Decode> Decoder for Direction<M> {
    type Item = M;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<M>, Status> {
        M::read(buffer.copy_to_bytes(buffer.remaining())).map(Some)
    }

    fn buffer_settings(&self) -> BufferSettings {
        self.0.buffer()
    }
}
