# The operator, then the store; see operator/docs/production.md. A Kustomization cannot depend on a HelmRelease, so the
# releases have a Kustomization that waits for them.
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata:
  name: reckon
  namespace: flux-system
spec:
  interval: 1m
  url: https://git.example.com/platform.git
  ref: {branch: main}
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: reckon
  namespace: flux-system
spec:
  interval: 10m
  retryInterval: 1m
  sourceRef: {kind: GitRepository, name: reckon}
  path: ./charts/production/flux/operator
  prune: true
  wait: true
  timeout: 10m
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: reckon-stores
  namespace: flux-system
spec:
  dependsOn:
    - name: reckon
  interval: 10m
  retryInterval: 1m
  sourceRef: {kind: GitRepository, name: reckon}
  path: ./charts/production/store
  prune: true
  wait: true
  timeout: 10m
  # Without these expressions, a new resource counts as healthy until it has its first status.
  healthCheckExprs:
    - apiVersion: reckon.dev/v1alpha1
      kind: EventStore
      current: status.conditions.exists(it, it.type == 'Ready' && it.status == 'True')
      failed: status.conditions.exists(it, it.type == 'Stalled' && it.status == 'True')
    - apiVersion: reckon.dev/v1alpha1
      kind: Subscription
      current: status.conditions.exists(it, it.type == 'Ready' && it.status == 'True')
      failed: status.conditions.exists(it, it.type == 'Stalled' && it.status == 'True')
