//! A value without its type. A function that only passes the value on is then compiled once, and not for each type.

use std::any::Any;

use futures::future::BoxFuture;
use tonic::{Request, Response, Status};

/// The answer of a call, as an [`Erased`] value.
pub type ErasedAnswer<'a> = BoxFuture<'a, Result<Erased, Status>>;

/// Adds the message of a call to a request, and sends it once over the channel `C`.
pub type ErasedCall<'a, C> = dyn Fn(C, Request<()>) -> ErasedAnswer<'a> + Send + Sync + 'a;

/// A value on the heap. The generic function that has erased its type also restores it.
#[derive(Debug)]
pub struct Erased(Box<dyn Any + Send>);

impl Erased {
    pub fn new<T: Send + 'static>(value: T) -> Self {
        Self(Box::new(value))
    }

    /// Panics if the value had another type.
    pub fn restore<T: 'static>(self) -> T {
        let Ok(value) = self.0.downcast() else { unreachable!("a value keeps its type") };
        *value
    }
}

/// Creates an [`ErasedCall`]. Its answer is the message `T`, without metadata.
pub fn erase_call<'a, C, M, T, A>(
    message: &'a M,
    send: &'a (impl Fn(C, Request<M>) -> A + Sync),
) -> impl Fn(C, Request<()>) -> ErasedAnswer<'a> + Send + Sync
where
    C: Send + 'a,
    M: Clone + Send + Sync,
    T: Send + 'static,
    A: Future<Output = Result<Response<T>, Status>> + Send,
{
    move |channel, request| {
        let (metadata, extensions, ()) = request.into_parts();
        let request = Request::from_parts(metadata, extensions, message.clone());
        Box::pin(async move { Ok(Erased::new(send(channel, request).await?.into_inner())) })
    }
}
