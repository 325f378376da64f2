//! Settings that all pods of the operator share: user, permissions and probes. The pods comply with the restricted
//! level of the pod security standards.

use k8s_openapi::api::core::v1::{
    Capabilities, ConfigMapVolumeSource, Container, EnvVar, HTTPGetAction, KeyToPath,
    LocalObjectReference, PodSecurityContext, PodSpec, Probe, ResourceRequirements, SeccompProfile,
    SecretVolumeSource, SecurityContext, Volume, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use reckon_crds::pods::NODE_CONTAINER;
use reckon_crds::{ImagePullSecret, Resources, TrustedCertificates};

/// The user id in the images.
pub const USER_DEFAULT: i64 = 65_532;

/// The volume with additional certificate authorities, and its mount path.
pub(super) const TRUSTED: &str = "trusted-certificates";
pub const TRUSTED_FOLDER: &str = "/etc/ssl/reckon";

pub const CONNECT_IMAGE_DEFAULT: &str = concat!("reckon.dev/connect:", env!("CARGO_PKG_VERSION"));

/// The folder with the public certificate authorities in the images.
const PUBLIC_FOLDER: &str = "/etc/ssl/certs";

/// The operator's settings for all pods that it creates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodDefaults {
    /// The image of nodes, for stores without `spec.image`.
    pub node_image: String,
    /// The image of `reckon-connect`, for sinks without their own.
    pub connect_image: String,
    /// The user id of all pods; `None`: the cluster assigns one.
    pub user: Option<i64>,
}

impl PodDefaults {
    /// Pods with this image and the user id of the images.
    pub fn of_image(node_image: impl Into<String>) -> Self {
        Self {
            node_image: node_image.into(),
            connect_image: CONNECT_IMAGE_DEFAULT.to_owned(),
            user: Some(USER_DEFAULT),
        }
    }
}

/// The container of the node. A service mesh may put its proxy before it.
pub fn node(pod: Option<&PodSpec>) -> Option<&Container> {
    pod?.containers.iter().find(|container| container.name == NODE_CONTAINER)
}

pub fn node_image(pod: Option<&PodSpec>) -> Option<String> {
    node(pod)?.image.clone()
}

/// The value of a variable of the node.
pub fn variable<'a>(pod: Option<&'a PodSpec>, name: &str) -> Option<&'a str> {
    node(pod)?.env.iter().flatten().find(|it| it.name == name)?.value.as_deref()
}

/// The container of the node, in a pod that the operator has built.
pub(super) fn node_mut(pod: &mut PodSpec) -> &mut Container {
    let mut all = pod.containers.iter_mut();
    all.find(|container| container.name == NODE_CONTAINER).expect("each built pod has a node")
}

pub fn security(user: Option<i64>) -> PodSecurityContext {
    PodSecurityContext {
        run_as_non_root: Some(true),
        run_as_user: user,
        run_as_group: user,
        seccomp_profile: Some(SeccompProfile {
            type_: "RuntimeDefault".to_owned(),
            localhost_profile: None,
        }),
        ..PodSecurityContext::default()
    }
}

pub fn container_security() -> SecurityContext {
    SecurityContext {
        allow_privilege_escalation: Some(false),
        read_only_root_filesystem: Some(true),
        run_as_non_root: Some(true),
        capabilities: Some(Capabilities { drop: Some(vec!["ALL".to_owned()]), add: None }),
        ..SecurityContext::default()
    }
}

pub fn requirements(resources: &Resources) -> ResourceRequirements {
    ResourceRequirements {
        requests: Some(resources.requests.clone()).filter(|map| !map.is_empty()),
        limits: Some(resources.limits.clone()).filter(|map| !map.is_empty()),
        ..ResourceRequirements::default()
    }
}

/// The pull secrets, in the form of a pod specification.
pub fn pull_secrets(secrets: &[ImagePullSecret]) -> Option<Vec<LocalObjectReference>> {
    let named = |secret: &ImagePullSecret| LocalObjectReference { name: secret.name.clone() };
    Some(secrets.iter().map(named).collect()).filter(|list: &Vec<_>| !list.is_empty())
}

/// The volume with additional certificate authorities. If `optional`, the pod starts without them and trusts them once
/// they exist.
pub fn trusted_volume(trusted: &TrustedCertificates, optional: bool) -> Volume {
    let optional = Some(optional).filter(|optional| *optional);
    let items = vec![KeyToPath { key: trusted.key.clone(), path: "ca.crt".to_owned(), mode: None }];
    Volume {
        name: TRUSTED.to_owned(),
        config_map: trusted.config_map.clone().map(|name| ConfigMapVolumeSource {
            name,
            optional,
            items: Some(items.clone()),
            default_mode: None,
        }),
        secret: trusted.secret.clone().map(|name| SecretVolumeSource {
            secret_name: Some(name),
            optional,
            items: Some(items),
            default_mode: None,
        }),
        ..Volume::default()
    }
}

/// The mount of the additional certificate authorities.
pub fn trusted_mount() -> VolumeMount {
    VolumeMount {
        name: TRUSTED.to_owned(),
        mount_path: TRUSTED_FOLDER.to_owned(),
        read_only: Some(true),
        ..VolumeMount::default()
    }
}

/// The environment variable with all folders of certificate authorities. Programs search only these folders.
pub fn trusted_variable() -> EnvVar {
    EnvVar {
        name: "SSL_CERT_DIR".to_owned(),
        value: Some(format!("{PUBLIC_FOLDER}:{TRUSTED_FOLDER}")),
        value_from: None,
    }
}

/// A probe of the container's port `http`.
pub fn probe(path: &str, period_s: i32, failures: i32) -> Probe {
    Probe {
        http_get: Some(HTTPGetAction {
            path: Some(path.to_owned()),
            port: IntOrString::String("http".to_owned()),
            scheme: Some("HTTP".to_owned()),
            ..HTTPGetAction::default()
        }),
        period_seconds: Some(period_s),
        timeout_seconds: Some(2),
        failure_threshold: Some(failures),
        success_threshold: Some(1),
        ..Probe::default()
    }
}
