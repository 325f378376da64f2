//! Security of a store: TLS, the callers and their grants, and how far the members enforce them.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use kube::core::Duration;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::access::TrustedCertificates;
use crate::{duration, schema};

/// TLS of a store. The operator creates a certificate authority for each store, and renews all certificates of it.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
#[x_kube(
    validation = Rule::new("!(has(self.secretName) && has(self.issuerRef))")
        .message("tls must not have both secretName and issuerRef")
)]
pub struct TlsSpec {
    /// Whether clients may connect without TLS: `Allowed` or `Refused`. Absent: the store keeps its current setting,
    /// or returns to a stricter one from before this field was set. New stores begin with `Refused`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plain_text: Option<PlainText>,

    /// DNS names and IP addresses by which clients reach the store, in addition to those of its Services.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::host_names")]
    pub names: Vec<String>,

    /// A Secret with `tls.crt` and `tls.key`. The nodes show this certificate to clients instead of the operator's.
    /// Members always use the operator's certificates with each other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: Option<String>,

    /// An issuer of cert-manager, from which the operator requests the certificate that the nodes show to clients. The
    /// certificate is for `names`; without `names`, for the store's Services.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer_ref: Option<IssuerRef>,

    /// Names of client certificates that the operator issues and renews. Each is in the Secret `<store>-client-<name>`,
    /// and has the rights of the grants to `certificate: <name>`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::client_names")]
    pub client_certificates: Vec<String>,

    /// Other authorities whose client certificates the store accepts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trusted_client_certificates: Option<TrustedCertificates>,

    /// Replaces the store's certificate authority whenever this text changes, for example to the current time.
    #[serde(default, rename = "rotateCA", skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub rotate_ca: Option<String>,

    /// The time that applications get to load the new authority before the nodes use it, and again to load new client
    /// certificates before the old authority is dropped. Absent: `10m` after `rotateCA`, and `30d` for an authority that
    /// is replaced because of its age.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "duration::deserialize_optional"
    )]
    #[schemars(schema_with = "schema::duration")]
    #[x_kube(
        validation = Rule::new(duration::at_least("1s"))
            .message("tls.rolloverDelay must be at least 1s, such as 10m or 7d")
    )]
    pub rollover_delay: Option<Duration>,
}

impl TlsSpec {
    /// Whether no field is set.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// Whether clients may connect without TLS.
#[derive(
    JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord,
)]
pub enum PlainText {
    /// Clients may connect with and without TLS.
    Allowed,
    /// Calls without TLS are refused.
    Refused,
}

/// An issuer of cert-manager.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct IssuerRef {
    /// The name of the issuer.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Its kind, such as `ClusterIssuer`. Absent: `Issuer`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub kind: Option<String>,
    /// Its API group. Absent: `cert-manager.io`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub group: Option<String>,
}

/// Which callers may do what in a store.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct AccessSpec {
    /// `Required`: each call needs credentials and a grant. `Optional`: calls without credentials may do everything and
    /// are counted; calls with credentials need a grant. `Disabled`: all calls may do everything. Absent: the store
    /// keeps its current setting, or returns to a stricter one from before this field was set. New stores begin with
    /// `Required`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<AccessMode>,

    /// The rights of callers. The `ServiceAccount` `<store>-admin` and the store's sinks need no grant.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub grants: Vec<Grant>,

    /// The OIDC providers whose tokens the store accepts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub oidc: Vec<OidcProvider>,

    /// Replaces the passwords of all users whenever this text changes. The previous ones stay valid for 24 hours.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub rotate_passwords: Option<String>,
}

impl AccessSpec {
    /// Whether no field is set.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// Whether calls need credentials.
#[derive(
    JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord,
)]
pub enum AccessMode {
    /// Credentials are ignored, and all calls may do everything.
    Disabled,
    /// Calls without credentials may do everything. Calls with credentials need a grant.
    Optional,
    /// Each call needs credentials and a grant.
    Required,
}

/// Allows a caller some actions on some streams or subscriptions.
// kubectl reads the key `on` of the nodes' `access.yaml` as `true`, and the error would be `unknown field "true"`. With
// unknown fields kept, it is `scopes: Required value`. All three fields are required, so no other field is accepted.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-preserve-unknown-fields" = true, "maxProperties" = 3))]
pub struct Grant {
    /// The caller.
    pub to: Grantee,

    /// The actions, such as `stream/append`, `stream/*` or `*`.
    #[schemars(length(min = 1, max = 32))]
    pub can: Vec<String>,

    /// What the actions apply to: `stream/<name>`, `subscription/<name>`, `store` or `*`. A name that ends with `*` is
    /// a prefix. In the `access.yaml` of a node, this field is called `on`.
    #[schemars(length(min = 1, max = 32))]
    pub scopes: Vec<String>,
}

/// The caller of a grant. Set exactly one field.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
#[x_kube(
    validation = Rule::new("(has(self.serviceAccount) ? 1 : 0) + (has(self.did) ? 1 : 0) + (has(self.oidc) ? 1 : 0) + (has(self.certificate) ? 1 : 0) + (has(self.user) ? 1 : 0) == 1")
        .message("access.grants[].to must have exactly one of serviceAccount, did, oidc, certificate and user")
)]
pub struct Grantee {
    /// A `ServiceAccount`: `<name>` in the namespace of the store, or `<namespace>/<name>`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 317))]
    pub service_account: Option<String>,

    /// The `did:key` of a key that signs capability tokens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 128))]
    pub did: Option<String>,

    /// A subject or a group of an OIDC provider.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oidc: Option<OidcGrantee>,

    /// A DNS name or a URI in a client certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub certificate: Option<String>,

    /// A user with a password, for clients of KurrentDB. The operator writes the password and a connection string to the
    /// Secret `<store>-user-<name>`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub user: Option<String>,
}

/// A subject or a group of an OIDC provider. Set exactly one of `subject` and `group`.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
#[x_kube(
    validation = Rule::new("has(self.subject) != has(self.group)")
        .message("access.grants[].to.oidc must have exactly one of subject and group")
)]
pub struct OidcGrantee {
    /// The issuer of a provider in `access.oidc`.
    #[schemars(length(min = 1, max = 1024))]
    pub issuer: String,
    /// The claim `sub` of the token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub subject: Option<String>,
    /// One of the groups in the token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub group: Option<String>,
}

/// An OIDC provider. The nodes fetch its keys; the operator never connects to it.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct OidcProvider {
    /// The HTTPS URL in the claim `iss` of its tokens.
    #[schemars(length(min = 1, max = 1024))]
    pub issuer: String,
    /// The audience that tokens must have. Absent: `reckon://<namespace>/<store>`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub audience: Option<String>,
    /// The claim with the groups of the caller. Absent: `groups`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub groups_claim: Option<String>,
    /// The keys of the provider as JSON text, for nodes that cannot reach it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32_768))]
    pub jwks: Option<String>,
    /// PEM text with the certificates of the private authorities of the provider's server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32_768))]
    pub trusted_certificates: Option<String>,
}

/// The security settings that the operator has given to the members. The condition `Secured` has the reason `Loading`
/// until all members have loaded them.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SecurityStatus {
    /// Whether all members accept TLS and tokens.
    pub tls: bool,
    /// TLS between members: `Accept` (they accept it, but connect without), `Dial` (they connect with it) or `Required`
    /// (they also refuse connections without it).
    pub members: MemberTls,
    /// Whether clients may connect without TLS: `Allowed` or `Refused`.
    pub plain_text: PlainText,
    /// Whether calls need credentials: `Disabled`, `Optional` or `Required`.
    pub mode: AccessMode,
    /// The last settings that the store had without `spec.tls.plainText` and `spec.access.mode`. When you remove such a
    /// field, the store becomes at least that strict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unspecified: Option<UnspecifiedSecurity>,
    /// The number of open client connections without TLS.
    #[serde(default)]
    #[schemars(schema_with = "schema::count")]
    pub plain_connections: u64,
    /// The number of calls without credentials that the nodes have accepted since they started.
    #[serde(default)]
    #[schemars(schema_with = "schema::count")]
    pub anonymous_calls: u64,
    /// When these two numbers last changed. They are updated at most every ten seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub counted_at: Option<Time>,
    /// The digest of the security files. Each node reports the digest of the files that it has loaded.
    #[serde(default)]
    pub digest: String,
    /// The value of `spec.tls.rotateCA` whose rollover is complete.
    #[serde(default, rename = "rotatedCA", skip_serializing_if = "Option::is_none")]
    pub rotated_ca: Option<String>,
    /// The subscriptions whose sinks have their grant on the nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sinks: Vec<String>,
    /// Whether the nodes have loaded the mode `Required`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub requires_credentials: bool,
    /// The certificates of the store's CA, as PEM. A gateway trusts them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authorities: Option<String>,
    /// The namespaces in which the operator keeps these certificates for sidecars.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sidecar_namespaces: Vec<String>,
    /// The names of the client certificates that the operator has issued.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub client_certificates: Vec<String>,
    /// The users for whom the operator has written a Secret.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub users: Vec<String>,
}

/// The settings of a store from the time before its specification named them.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct UnspecifiedSecurity {
    /// The setting without `spec.tls.plainText`.
    pub plain_text: PlainText,
    /// The setting without `spec.access.mode`.
    pub mode: AccessMode,
}

/// How far the members of a store use TLS with each other.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberTls {
    /// Members accept TLS, but connect without it.
    Accept,
    /// Members connect with TLS, and accept connections without it.
    Dial,
    /// Members refuse connections without TLS on the peer port.
    Required,
}
