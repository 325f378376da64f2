//! Declares the handlers of calls that only the leader executes.

/// Creates a handler for each line `method(Request) -> Response => answer;`.
///
/// The leader evaluates `answer`, in which the three names between the bars are the service, its
/// [`Leading`](crate::leading::Leading) and the message. Other nodes forward the call. With `since`, the calls exist from
/// this feature level on, and their refusals are counted. The service needs the field `router`.
#[macro_export]
macro_rules! leader_handlers {
    (
        $service:ty, since $level:expr, |$this:ident, $leading:ident, $message:ident|;
        $($handlers:tt)+
    ) => {
        $crate::leader_handlers!(@all $service, Some($level), $this, $leading, $message; $($handlers)+);
    };
    ($service:ty, |$this:ident, $leading:ident, $message:ident|; $($handlers:tt)+) => {
        $crate::leader_handlers!(@all $service, None, $this, $leading, $message; $($handlers)+);
    };
    (
        @all $service:ty, $level:expr, $this:ident, $leading:ident, $message:ident;
        $($method:ident($request:ident) -> $response:ident => $answer:expr;)+
    ) => {
        impl $service {$(
            #[allow(unused_variables, reason = "an answer need not use all three names")]
            pub async fn $method(
                &self,
                request: ::tonic::Request<::reckon_api::v1::$request>,
            ) -> Result<::reckon_api::v1::$response, ::tonic::Status> {
                let $this = self;
                let here = |$leading: $crate::leading::Leading, $message: ::reckon_api::v1::$request| async move { $answer };
                self.router.finish($level, self.router.on_leader(request, here).await)
            }
        )+}
    };
}
