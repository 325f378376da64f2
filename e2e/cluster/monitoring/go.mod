// Tests check the manifests of the charts against the resource definitions in this version of the Prometheus operator.
module reckon.dev/e2e/cluster/monitoring

go 1.27.0

require github.com/prometheus-operator/prometheus-operator v0.85.0
