# Values of the chart `reckon`; see operator/docs/production.md.
image:
  repository: registry.example.com/reckon/operator
nodeImage:
  repository: registry.example.com/reckon/node
deletionProtection:
  resourceTypes: true
log:
  format: json
monitoring:
  # The label by which your Prometheus selects monitors and rules.
  labels:
    release: kube-prometheus-stack
  dashboard:
    enabled: true
networkPolicy:
  enabled: true
