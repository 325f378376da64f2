# The types, the operator and the store, in this order. The waves take effect when a parent Application syncs this
# folder; see operator/docs/production.md.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: reckon-crds
  namespace: argocd
  annotations:
    argocd.argoproj.io/sync-wave: "0"
spec:
  project: default
  source:
    repoURL: https://git.example.com/platform.git
    targetRevision: main
    path: charts/reckon-crds
  destination:
    server: https://kubernetes.default.svc
    namespace: reckon-system
  syncPolicy:
    automated: {prune: true, selfHeal: true}
    syncOptions: [ServerSideApply=true]
    retry:
      limit: 10
      refresh: true
      backoff: {duration: 10s, factor: 2, maxDuration: 3m}
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: reckon
  namespace: argocd
  annotations:
    argocd.argoproj.io/sync-wave: "1"
    argocd.argoproj.io/compare-options: ServerSideDiff=true
spec:
  project: default
  source:
    repoURL: https://git.example.com/platform.git
    targetRevision: main
    path: charts/reckon
    helm:
      valueFiles: [../production/values.yaml]
      # Argo CD can run the hook that removes the finalizers although it keeps the operator.
      valuesObject:
        uninstall: {removeFinalizers: false}
  destination:
    server: https://kubernetes.default.svc
    namespace: reckon-system
  syncPolicy:
    automated: {prune: true, selfHeal: true}
    syncOptions: [ServerSideApply=true, CreateNamespace=true]
    retry:
      limit: 10
      refresh: true
      backoff: {duration: 10s, factor: 2, maxDuration: 3m}
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: reckon-stores
  namespace: argocd
  annotations:
    argocd.argoproj.io/sync-wave: "2"
    argocd.argoproj.io/compare-options: ServerSideDiff=true
spec:
  project: default
  source:
    repoURL: https://git.example.com/platform.git
    targetRevision: main
    path: charts/production/store
  destination:
    server: https://kubernetes.default.svc
    namespace: shop
  syncPolicy:
    automated: {prune: true, selfHeal: true}
    syncOptions: [ServerSideApply=true]
    retry:
      limit: 10
      refresh: true
      backoff: {duration: 10s, factor: 2, maxDuration: 3m}
