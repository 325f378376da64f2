apiVersion: reckon.dev/v1alpha1
kind: Subscription
metadata:
  name: billing
  namespace: shop
spec:
  storeRef:
    name: orders
  selector:
    all: true
  # Keeps the checkpoint and the parked events if this resource is pruned.
  deletionPolicy: Retain
