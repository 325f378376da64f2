//! Decides which environment variables belong to the node's configuration.

/// The prefix of all variables of Reckon.
pub(super) const PREFIX: &str = "RECKON_";

/// Variables that other programs of Reckon read. They can be set in the same pod or shell, so they are no
/// errors here. A name that ends in `*` is a prefix.
const OTHER_PROGRAMS: &[(&str, &str)] = &[
    ("RECKON_CONFIG", "the configuration file of this program, read with the flags"),
    ("RECKON_DEV_*", "the flags of the command `dev`"),
    ("RECKON_ENDPOINTS", "the addresses of a store for the client and the command line"),
    (
        "RECKON_DISCOVERY_SECRET",
        "the secret for multicast discovery, which no configuration prints",
    ),
    ("RECKON_CA_FILE", "the authorities that the command line trusts"),
    ("RECKON_CERTIFICATE_FILE", "the client certificate of the command line"),
    ("RECKON_KEY_FILE", "the key of that certificate"),
    ("RECKON_SERVER_NAME", "the name that the command line expects of a node"),
    ("RECKON_TOKEN*", "the token of the command line"),
    ("RECKON_CONTEXT*", "the saved contexts of the command line"),
    ("RECKON_GATEWAY_STORE", "the store of the command line behind a gateway"),
    ("RECKON_OUTPUT", "the output format of the command line"),
    ("RECKON_TIMEOUT", "the deadline of the command line"),
    ("RECKON_LOG", "the log level of the command line and the operator"),
    ("RECKON_POSTGRES_*", "the database of `reckon-connect`"),
    ("RECKON_PROBE_LISTEN", "the probe port of a sink"),
    ("RECKON_STORE", "the name of the store in the events of an HTTP sink"),
    ("RECKON_E2E*", "the end-to-end tests"),
    ("RECKON_OPERATOR_*", "the operator"),
];

/// The variable that sets the leaf at `path`.
pub(super) fn variable_of(path: &str) -> String {
    format!("{PREFIX}{}", path.replace('.', "_").to_uppercase())
}

/// Whether a variable with the prefix of Reckon is valid but does not belong to the node's configuration.
pub(super) fn is_foreign(name: &str, value: &str) -> bool {
    let of_other_program = OTHER_PROGRAMS.iter().any(|(known, _)| match known.strip_suffix('*') {
        Some(start) => name.starts_with(start),
        None => name == *known,
    });
    of_other_program || is_service_link(name, value)
}

/// Whether Kubernetes has set the variable. Kubernetes describes each Service of the namespace in variables
/// of every pod. A Service named `reckon` or `reckon-orders` gives names with the prefix of Reckon.
fn is_service_link(name: &str, value: &str) -> bool {
    if name.ends_with("_SERVICE_HOST") || name.ends_with("_SERVICE_PORT") {
        return true;
    }
    // One per named port: RECKON_SERVICE_PORT_CLIENT=7430.
    if name.contains("_SERVICE_PORT_") && value.parse::<u16>().is_ok() {
        return true;
    }
    // RECKON_PORT=tcp://10.0.0.1:7430
    if name.ends_with("_PORT") && value.contains("://") {
        return true;
    }
    // RECKON_PORT_7430_TCP, and the same with _PROTO, _PORT and _ADDR.
    let Some((_, rest)) = name
        .rsplit_once("_PORT_")
        .filter(|(_, rest)| starts_with_digit(rest))
        .or_else(|| name.strip_suffix("_PORT").and_then(|start| start.rsplit_once("_PORT_")))
    else {
        return false;
    };
    let mut parts = rest.split('_');
    let port = parts.next().is_some_and(|part| part.parse::<u16>().is_ok());
    let protocol = parts.next().is_some_and(|part| ["TCP", "UDP", "SCTP"].contains(&part));
    let last = parts.next().is_none_or(|part| ["PROTO", "PORT", "ADDR"].contains(&part));
    port && protocol && last && parts.next().is_none()
}

fn starts_with_digit(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_digit())
}
