# A store that tolerates the loss of a zone; see operator/docs/production.md.
apiVersion: reckon.dev/v1alpha1
kind: EventStore
metadata:
  name: orders
  namespace: shop
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    argocd.argoproj.io/compare-options: IgnoreExtraneous
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  replicas: 3
  deletionProtection: true
  scheduling:
    antiAffinity: Required
    topologySpreadConstraints:
      - topologyKey: topology.kubernetes.io/zone
        maxSkew: 1
        whenUnsatisfiable: DoNotSchedule
        # Without it, a cluster with fewer zones would place a majority of the voters in one of them.
        minDomains: 3
  storage:
    storageClassName: reckon-ssd
    size: 50Gi
    autoGrow:
      maxSize: 500Gi
  resources:
    requests:
      cpu: "2"
      memory: 4Gi
    limits:
      memory: 4Gi
  # The nodes sign in with the cloud identity of the ServiceAccount `orders`; see operator/docs/clouds.md.
  backup:
    url: s3://example-backups/orders
    schedule: "@hourly"
    keep:
      last: 24
      within: 14d
    continuous: {}
  tls:
    plainText: Refused
  access:
    mode: Required
    grants:
      - to: {serviceAccount: checkout}
        can: [stream/append, stream/read]
        scopes: ["stream/orders-*"]
      - to: {serviceAccount: billing}
        can: [subscription/consume]
        scopes: [subscription/billing]
  networkPolicy:
    # All pods of this namespace.
    clients:
      - podSelector: {}
