//! `Count` and `Any`. A long scan is answered in parts, so it has no deadline while it advances, and continues on
//! another node after a failure.

use tonic::Request;
use tonic::metadata::{AsciiMetadataValue, MetadataValue};

use super::Client;
use super::error::Error;
use super::incomplete::Lack;
use crate::calls::unary::UnaryRequest;
use crate::proxy::{FIRST_PART, PARTS_HEADER};
use crate::v1;

impl Client {
    /// Counts the events that a read with the same range and filter returns.
    pub async fn count(&self, request: v1::CountRequest) -> Result<v1::CountResponse, Error> {
        self.count_with_progress(request, |_| ()).await
    }

    /// Like [`Self::count`]. About once a second, `progress` gets the count up to its `continue_at`.
    pub async fn count_with_progress(
        &self,
        request: v1::CountRequest,
        progress: impl FnMut(&v1::CountResponse),
    ) -> Result<v1::CountResponse, Error> {
        let answer = self.scan_in_parts(request, progress).await?;
        self.check_complete(Lack::of_answer(answer.removed, answer.filter_failures))?;
        Ok(answer)
    }

    /// Tests whether a read with the same range and filter returns an event.
    pub async fn any(&self, request: v1::AnyRequest) -> Result<v1::AnyResponse, Error> {
        self.any_with_progress(request, |_| ()).await
    }

    /// Like [`Self::any`]. About once a second, `progress` gets the answer up to its `continue_at`.
    pub async fn any_with_progress(
        &self,
        request: v1::AnyRequest,
        progress: impl FnMut(&v1::AnyResponse),
    ) -> Result<v1::AnyResponse, Error> {
        let answer = self.scan_in_parts(request, progress).await?;
        // Further events would not change a yes.
        let lack = Lack::of_answer(answer.removed, answer.filter_failures).filter(|_| !answer.any);
        self.check_complete(lack)?;
        Ok(answer)
    }

    async fn scan_in_parts<M: AnsweredInParts>(
        &self,
        mut request: M,
        mut progress: impl FnMut(&M::Answer),
    ) -> Result<M::Answer, Error> {
        let mut answer = self.scan_part(&request, MetadataValue::from_static(FIRST_PART)).await?;
        while let Some(next_position) = request.continue_after(&answer) {
            progress(&answer);
            M::add(&mut answer, self.scan_part(&request, next_position.into()).await?);
        }
        Ok(answer)
    }

    async fn scan_part<M: AnsweredInParts>(
        &self,
        message: &M,
        part: AsciiMetadataValue,
    ) -> Result<M::Answer, Error> {
        let call = message.encode_call();
        let send = |channel, mut request: Request<()>| {
            request.metadata_mut().insert(PARTS_HEADER, part.clone());
            call.clone().send(channel, request)
        };
        Ok(self.send_with_timeouts(self.shared.options.deadline, &send).await?.restore())
    }
}

/// A request whose answer may come in parts.
trait AnsweredInParts: UnaryRequest {
    /// Limits the request to the rest of the state that the answer reflects, and returns the end of that state. `None`:
    /// the answer is complete.
    fn continue_after(&mut self, answer: &Self::Answer) -> Option<u64>;
    fn add(answer: &mut Self::Answer, part: Self::Answer);
}

macro_rules! answered_in_parts {
    ($request:ident, $answer:ident, |$all:ident, $part:ident| $add:expr) => {
        impl AnsweredInParts for v1::$request {
            fn continue_after(&mut self, answer: &v1::$answer) -> Option<u64> {
                let (from, last) = (answer.continue_at?, answer.next_position.saturating_sub(1));
                let kind = Some(v1::consistency::Kind::AtLeastPosition(last));
                self.from_position = Some(from);
                self.to_position = Some(self.to_position.map_or(last, |to| to.min(last)));
                self.consistency = Some(v1::Consistency { kind });
                Some(answer.next_position)
            }

            fn add($all: &mut v1::$answer, $part: v1::$answer) {
                $add;
                $all.continue_at = $part.continue_at;
                $all.removed = $all.removed.or($part.removed);
                $all.doubt |= $part.doubt;
                $all.filter_failures =
                    v1::FilterFailures::sum($all.filter_failures, $part.filter_failures);
            }
        }
    };
}

answered_in_parts!(CountRequest, CountResponse, |all, part| all.events += part.events);
answered_in_parts!(AnyRequest, AnyResponse, |all, part| {
    (all.any, all.position) = (part.any, part.position);
});
