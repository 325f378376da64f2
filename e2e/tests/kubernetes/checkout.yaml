# An application with a projected token for the store `orders`. The test runs the command line in its container. The
# image has no shell, so `dev` keeps the container running.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: checkout
---
apiVersion: v1
kind: Pod
metadata:
  name: checkout
spec:
  serviceAccountName: checkout
  terminationGracePeriodSeconds: 1
  containers:
    - name: checkout
      image: reckon.dev/node:VERSION
      args: [dev]
      volumeMounts:
        - name: orders
          mountPath: /var/run/orders
  volumes:
    - name: orders
      projected:
        sources:
          - configMap:
              name: orders-ca
          - serviceAccountToken:
              audience: reckon://NAMESPACE/orders
              expirationSeconds: 600
              path: token
          - serviceAccountToken:
              audience: reckon://NAMESPACE/invoices
              expirationSeconds: 600
              path: other-token
