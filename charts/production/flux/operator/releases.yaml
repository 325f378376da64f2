apiVersion: v1
kind: Namespace
metadata:
  name: reckon-system
  # To uninstall the releases, Helm needs its records in this namespace, and runs a Job there.
  annotations:
    kustomize.toolkit.fluxcd.io/prune: disabled
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: reckon-crds
  namespace: flux-system
spec:
  interval: 10m
  releaseName: reckon-crds
  targetNamespace: reckon-system
  storageNamespace: reckon-system
  chart:
    spec:
      chart: ./charts/reckon-crds
      sourceRef: {kind: GitRepository, name: reckon}
  install:
    remediation: {retries: 3}
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: reckon
  namespace: flux-system
spec:
  dependsOn:
    - name: reckon-crds
  interval: 10m
  releaseName: reckon
  targetNamespace: reckon-system
  storageNamespace: reckon-system
  chart:
    spec:
      chart: ./charts/reckon
      sourceRef: {kind: GitRepository, name: reckon}
  install:
    remediation: {retries: 3}
  # Not `valuesFiles`: Flux reads these again only when the version of the chart changes.
  values:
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
