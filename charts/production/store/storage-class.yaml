# For EKS. operator/docs/clouds.md has `provisioner` and `parameters` for GKE and AKS.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: reckon-ssd
  # The store needs its class to grow and replace volumes.
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    argocd.argoproj.io/compare-options: IgnoreExtraneous
    kustomize.toolkit.fluxcd.io/prune: disabled
provisioner: ebs.csi.aws.com
parameters:
  type: gp3
  encrypted: "true"
# Creates each volume in the zone that the scheduler has chosen for its pod.
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
# Keeps the disk when its claim is deleted.
reclaimPolicy: Retain
