# A store of three nodes in which the data of each user can be erased. Create its master key first, and keep a copy:
#   head -c 32 /dev/urandom | kubectl create secret generic orders-master-keys --from-file=key-1=/dev/stdin
apiVersion: reckon.dev/v1alpha1
kind: EventStore
metadata:
  name: orders
spec:
  replicas: 3
  storage:
    size: 1Gi
  resources:
    requests:
      cpu: 100m
      memory: 128Mi
    limits:
      memory: 512Mi
  encryption:
    masterKeySecret: orders-master-keys
    streams:
      - prefix: user-
