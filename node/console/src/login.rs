//! Keeps other users of the machine out of a console that has credentials.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse as _, Redirect, Response};
use subtle::ConstantTimeEq as _;

/// The secret of one run of the console. The first address has it as a parameter, and later requests in a cookie.
#[derive(Debug)]
pub struct Login {
    /// `token=…`
    query: String,
    /// `reckon-PORT=…`, because browsers share the cookies of a host between its ports.
    cookie: String,
}

impl Login {
    /// `token` must be random, and valid in a URL and a cookie.
    pub fn new(token: &str, port: u16) -> Self {
        Self { query: format!("token={token}"), cookie: format!("reckon-{port}={token}") }
    }

    /// The query of the address that the user opens.
    pub fn query(&self) -> &str {
        &self.query
    }

    /// Refuses all requests without the token.
    pub fn protect(self, pages: Router) -> Router {
        pages.layer(middleware::from_fn_with_state(Arc::new(self), check))
    }
}

async fn check(State(login): State<Arc<Login>>, request: Request, next: Next) -> Response {
    let is_secret = |given: &str, secret: &str| given.as_bytes().ct_eq(secret.as_bytes()).into();
    if request.uri().query().is_some_and(|query| is_secret(query, &login.query)) {
        let cookie = format!("{}; Path=/; HttpOnly; SameSite=Lax", login.cookie);
        return ([(header::SET_COOKIE, cookie)], Redirect::to("/")).into_response();
    }
    let lines = request.headers().get_all(header::COOKIE).iter().filter_map(|it| it.to_str().ok());
    let has_cookie =
        lines.flat_map(|line| line.split(';')).any(|it| is_secret(it.trim(), &login.cookie));
    if has_cookie {
        return next.run(request).await;
    }
    let why = "Open the address that `reckon console` has printed. Each start has a new token.\n";
    (StatusCode::FORBIDDEN, why).into_response()
}
