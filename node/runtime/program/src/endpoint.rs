//! The address of a node, whose port is optional.

use reckon_api::client::endpoint_uri;

const PORT_DEFAULT: u16 = 7430;

/// Adds the default port to a host. Any other text stays as it is, so that an error can quote it.
pub fn with_port(address: &str) -> String {
    let completed = format!("{address}:{PORT_DEFAULT}");
    // A number is a port without a host, but the resolver would read it as an IPv4 address.
    let is_number = address.bytes().all(|byte| byte.is_ascii_digit());
    let is_host = !is_number && (!address.contains(':') || address.ends_with(']'));
    if is_host && endpoint_uri(&completed).is_ok() { completed } else { address.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_hosts_get_the_default_port() {
        for host in ["store-1", "10.0.0.1", "[::1]"] {
            assert_eq!(with_port(host), format!("{host}:7430"));
        }
        for other in ["a:1", "[::1]:1", "::1", "a:", "7430", "", "a/b", "http://a", "ann@a"] {
            assert_eq!(with_port(other), other);
        }
    }
}
