global:
  # Replaces the registry of all images. It may have a path: `example.com/mirror`.
  imageRegistry: ""
  # Added to `imagePullSecrets`: names, or objects with a name.
  imagePullSecrets: []

# The start of the names of all objects, at most 40 characters. Empty: a name made from the release name.
fullnameOverride: ""
# Labels for all objects and pods of this chart. They are not part of selectors.
commonLabels: {}

# Replicas of the operator. One is active, the others are on standby. Stores keep running without an operator.
replicas: 2

# The images are built from Reckon's repository, with `docker buildx bake --file e2e/docker-bake.hcl` or `cargo images`.
# The defaults are the names that these commands give them. Push the images to a registry that the cluster can pull
# from, and set `image.repository` and `nodeImage.repository`; see operator/docs/install.md.
image:
  repository: reckon.dev/operator
  # Empty: the chart's appVersion.
  tag: ""
  # `sha256:…` pins the image.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The node image of stores that do not set `spec.image`.
nodeImage:
  repository: reckon.dev/node
  # Empty: the chart's appVersion.
  tag: ""
  # `sha256:…` pins the image. The tag must name its version: the operator checks upgrades by the tag.
  digest: ""

# The image of the sinks of subscriptions with `spec.postgres`.
connectImage:
  # Empty: `nodeImage.repository` with `connect` as its last word.
  repository: ""
  # Empty: the chart's appVersion.
  tag: ""
  digest: ""

# The user ID of the pods of the operator, stores and sinks. A number: this user ID. `none`: the cluster assigns one.
# `auto`: 65532, the user of the images; on OpenShift the cluster assigns one.
podUser: auto

# New stores require TLS and credentials from clients, unless `spec.tls.plainText` and `spec.access.mode` say otherwise.
# false: they also accept clients without either. Members use TLS in both cases. Existing stores keep their settings.
secureNewStores: true

# Namespaces whose EventStores and Subscriptions the operator manages. Empty: all namespaces. Otherwise the operator has
# rights to namespaced objects in these namespaces only.
watchNamespaces: []

subscriptions:
  # Seconds between two updates of the lag and the other numbers in the status of a Subscription. The metrics of the
  # store are always current.
  refreshSeconds: 15

sidecar:
  # Add a sidecar with the node image to each new pod that has the label `reckon.dev/store-client`. It needs Kubernetes
  # 1.36; on older versions such a pod is refused unless it has the lines of `reckon sidecar --print`.
  inject: true
  resources:
    requests:
      cpu: 10m
      memory: 16Mi
    limits:
      memory: 128Mi

gateway:
  # Run a gateway: one address with TLS for all stores of the managed namespaces. See operator/docs/gateway.md.
  enabled: false
  replicas: 2
  # The Secret with `tls.crt` and `tls.key` of the gateway. Empty: the name of the gateway, followed by `-tls`.
  secretName: ""
  # A call to the host `<store>.<namespace>.<domain>` goes to that store.
  domains: []
  # Also serve stores that accept callers without credentials.
  openStores: false
  service:
    type: ClusterIP
    port: 7430
    # Tells a load balancer the protocol. The gateway of Istio needs `grpc` to use HTTP/2.
    appProtocol: https
    annotations: {}
  resources:
    requests:
      cpu: 50m
      memory: 48Mi
    limits:
      memory: 512Mi

log:
  # text or json
  format: text
  # Log level, optionally by module: `info,reckon_operator=debug`.
  filter: info,kube_client=warn,kube_runtime=warn

serviceAccount:
  # Empty: a name made from the release name.
  name: ""
  annotations: {}

rbac:
  # Add rights to EventStores and Subscriptions to the cluster roles `view`, `edit` and `admin`.
  aggregateToUsers: true
  # Allow the operator to read storage classes, persistent volumes and the list of Kubernetes nodes. Without this right
  # the operator learns only from the API server's refusal that a storage class does not allow expansion, cannot
  # tell whether a class exists, and applies `remediation.replaceAfter` of a store only to claims in phase `Lost`.
  readClusterObjects: true

metrics:
  service:
    annotations: {}

monitoring:
  # Labels of the monitors and alerts below. Prometheus can select these objects by label.
  labels: {}
  # Create a PodMonitor for the nodes of all stores and a ServiceMonitor for the operator, if the cluster has these
  # types.
  monitors:
    enabled: true
    interval: 30s
  # Create a PrometheusRule with the alerts of files/alerts.yaml, if the cluster has this type.
  alerts:
    enabled: true
  # Create a ConfigMap with a dashboard, which the sidecar of Grafana loads.
  dashboard:
    enabled: false
    labels:
      grafana_dashboard: "1"

deletionProtection:
  # Create ValidatingAdmissionPolicies that refuse to delete an EventStore with `spec.deletionProtection`, its volumes
  # and its namespace.
  enforce: true
  # Create a policy that refuses to delete the resource types EventStore and Subscription. Their deletion would
  # delete all stores. Independent of `enforce`.
  resourceTypes: false

uninstall:
  # Run a Job after `helm uninstall` that removes the operator's finalizers from all EventStores and Subscriptions. With
  # these finalizers and without an operator, neither they nor their namespaces could be deleted.
  removeFinalizers: true

networkPolicy:
  # Create a NetworkPolicy that allows traffic to the operator only at the port for metrics and probes.
  enabled: false
  # Sources that may connect to this port, as in `from` of a NetworkPolicy. Empty: all sources.
  metricsFrom: []

podDisruptionBudget:
  enabled: true

resources:
  requests:
    cpu: 10m
    memory: 48Mi
  limits:
    memory: 128Mi

# For the pods of the operator and the gateway. They replace `commonLabels`, but not the labels that the chart sets.
podLabels: {}
podAnnotations: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
# Replaces the default affinity, which prefers a different Kubernetes node for each replica.
affinity: {}
# Replaces the default constraints of the operator and the gateway, which prefer different zones. A constraint without
# `labelSelector` applies to the pods of its Deployment.
topologySpreadConstraints: []
# Environment variables of the operator, the gateway and the uninstall Job, as in `env` of a container.
extraEnv: []
