//! The sidecar in a pod: the names of its store's Services and files. `sidecar.yaml` of the chart adds the same lines.

use std::fmt;
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;

use reckon_api::client::{Credentials, Token};
use reckon_api::connect::tls::Tls;
use reckon_gateway::{Target, Upstream};
use reckon_security::files::AUTHORITIES;

const FOLDER: &str = "/var/run/reckon/sidecar";

/// An `EventStore`, written `<name>.<namespace>`.
#[derive(Debug, Clone)]
pub struct PodStore {
    name: String,
    namespace: String,
}

impl FromStr for PodStore {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_label = |part: &str| {
            (1..=63).contains(&part.len())
                && part.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
        };
        let parts =
            text.split_once('.').filter(|(name, namespace)| is_label(name) && is_label(namespace));
        let (name, namespace) =
            parts.ok_or("expected the name and the namespace of a store, such as orders.shop")?;
        Ok(Self { name: name.to_owned(), namespace: namespace.to_owned() })
    }
}

impl fmt::Display for PodStore {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}.{}", self.name, self.namespace)
    }
}

impl PodStore {
    /// Reads the mounted files. The CA appears only when the operator has published it in the namespace of the pod.
    pub fn upstream(&self) -> Result<Upstream, String> {
        let Self { name, namespace } = self;
        let authorities = Path::new(FOLDER).join(AUTHORITIES);
        if !authorities.exists() {
            return Err(format!(
                "the ConfigMap reckon-ca.{self} is not mounted. Check that the EventStore {name} exists in the \
                 namespace {namespace}, and has a grant for a ServiceAccount in the namespace of this pod"
            ));
        }
        let tls = Tls::from_file(authorities)
            .and_then(|tls| tls.with_server_name(&format!("{name}-peers.{namespace}.svc")));
        let tls = tls.map_err(|error| error.to_string())?;
        let token =
            Token::file(Path::new(FOLDER).join("token")).map_err(|error| error.to_string())?;
        let endpoints =
            ["-leader", ""].map(|suffix| format!("{name}{suffix}.{namespace}.svc:7430"));
        let target = Target::new(&self.to_string(), &endpoints, Some(tls))
            .map_err(|error| error.to_string())?;
        Ok(Upstream {
            target: Arc::new(target),
            credentials: Credentials::default().with_token(token),
        })
    }

    /// The fields to add to the specification of a pod.
    pub fn manifest(&self, image: &str, port: u16) -> String {
        let Self { name, namespace } = self;
        let image = serde_json::Value::from(image);
        format!(
            r#"initContainers:
  - name: reckon-sidecar
    image: {image}
    restartPolicy: Always
    command: [/reckon, sidecar, "{self}", --port={port}]
    lifecycle:
      postStart:
        exec:
          command: [/reckon, sidecar, --wait, --port={port}]
    resources:
      requests: {{cpu: 10m, memory: 16Mi}}
      limits: {{memory: 128Mi}}
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      runAsNonRoot: true
      capabilities: {{drop: [ALL]}}
      seccompProfile: {{type: RuntimeDefault}}
    volumeMounts:
      - {{name: reckon-sidecar, mountPath: {FOLDER}, readOnly: true}}
volumes:
  - name: reckon-sidecar
    projected:
      sources:
        - configMap: {{name: reckon-ca.{self}, optional: true}}
        - serviceAccountToken: {{audience: "reckon://{namespace}/{name}", expirationSeconds: 600, path: token}}
"#
        )
    }
}
