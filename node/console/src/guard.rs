//! Keeps other web sites in the user's browser from reading or changing the store.

use axum::extract::Request;
use axum::http::uri::Authority;
use axum::http::{HeaderValue, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use reckon_api::connect::is_loopback;

const HEADERS: [(&str, &str); 5] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    ),
    ("cache-control", "no-store"),
    ("x-content-type-options", "nosniff"),
    ("cross-origin-resource-policy", "same-origin"),
    // With `no-referrer`, browsers would omit the origin of the console's own forms.
    ("referrer-policy", "same-origin"),
];

pub(crate) async fn protect(request: Request, next: Next) -> Response {
    let mut response = match check(&request) {
        Ok(()) => next.run(request).await,
        Err(why) => (StatusCode::FORBIDDEN, why).into_response(),
    };
    for (name, value) in HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

fn check(request: &Request) -> Result<(), String> {
    let header = |name| request.headers().get(name).and_then(|it| it.to_str().ok()).unwrap_or("");
    let (host, origin) = (header("host"), header("origin"));
    // The owner of any other name could resolve it to a loopback address (DNS rebinding).
    if !host.parse().is_ok_and(|host: Authority| is_loopback(host.host())) {
        return Err(format!("Host is `{host}`, must be localhost or a loopback address\n"));
    }
    let only_reads = matches!(*request.method(), Method::GET | Method::HEAD);
    if !only_reads && origin != format!("http://{host}") {
        return Err(format!("Origin is `{origin}`, must be http://{host}\n"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_hosts_and_own_forms_pass() {
        for (method, host, origin, passes) in [
            ("GET", "localhost:7433", "", true),
            ("GET", "127.0.0.1", "", true),
            ("GET", "[::1]:7433", "", true),
            ("GET", "", "", false),
            ("GET", "localhost.example:7433", "", false),
            ("GET", "127.0.0.1.example", "", false),
            ("POST", "localhost:7433", "http://localhost:7433", true),
            ("POST", "localhost:7433", "http://localhost:3000", false),
            ("POST", "localhost:7433", "null", false),
            ("POST", "localhost:7433", "", false),
        ] {
            let request = Request::builder().method(method).header("host", host);
            let request = request.header("origin", origin).body(().into()).unwrap();
            assert_eq!(check(&request).is_ok(), passes, "{method} {host} {origin}");
        }
    }
}
