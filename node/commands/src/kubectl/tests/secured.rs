//! Tests of the credentials that the plugin gets from the API server.

use super::*;

const ACCOUNTS: &str = "/api/v1/namespaces/shop/serviceaccounts";

/// An API server with a secured store. It refuses the CA certificates and tokens.
fn secured(plain_text: &str, mode: &str) -> ApiServer {
    let mut store = event_store("orders");
    store["status"] = json!({ "security": { "tls": true, "plainText": plain_text, "mode": mode } });
    ApiServer::default().with(&format!("{STORES}/orders"), store)
}

fn with_authority(server: ApiServer) -> ApiServer {
    let pem = include_str!("../../../../cli/tests/certificates/issuer/ca.crt");
    let map = json!({ "metadata": {}, "data": { "ca.crt": pem } });
    server.with("/api/v1/namespaces/shop/configmaps/orders-ca", map)
}

/// Returns whether the plugin uses TLS, or its error.
async fn connect(server: &ApiServer, account: Option<&str>) -> Result<bool, String> {
    let identity = Identity { service_account: account.map(str::to_owned), ..Identity::default() };
    let found = Box::pin(identity.credentials(&server.store("orders"))).await;
    found.map(|credentials| credentials.uses_tls()).map_err(|failure| failure.to_string())
}

#[tokio::test]
async fn token_is_requested_for_the_store() {
    for (given, account) in [(None, "orders-admin"), (Some("reader"), "reader")] {
        let answer = json!({ "metadata": {}, "status": { "token": "a.b.c" } });
        let server = with_authority(secured("Refused", "Required"))
            .with(&format!("{ACCOUNTS}/{account}/token"), answer);
        assert_eq!(connect(&server, given).await, Ok(true));
        let asked = server.changes().concat();
        assert!(asked.contains(r#""audiences":["reckon://shop/orders"]"#), "{asked}");
        assert!(asked.contains(r#""expirationSeconds":600"#), "{asked}");
    }
}

#[tokio::test]
async fn only_optional_credentials_are_left_out() {
    let no_authority = Err("the CA certificates of the store: it is not found");
    let no_token = Err("a token for the store: it is not found");
    for (server, account, expected) in [
        (ApiServer::default(), None, Ok(false)),
        (secured("Allowed", "Optional"), None, Ok(false)),
        (secured("Allowed", "Optional"), Some("reader"), no_authority),
        (secured("Refused", "Optional"), None, no_authority),
        (secured("Allowed", "Required"), None, no_authority),
        (with_authority(secured("Refused", "Optional")), None, Ok(true)),
        (with_authority(secured("Refused", "Optional")), Some("reader"), no_token),
        (with_authority(secured("Refused", "Required")), None, no_token),
    ] {
        let connected = connect(&server, account).await;
        assert_eq!(connected, expected.map_err(str::to_owned), "{:?}", server.asked());
    }
}
