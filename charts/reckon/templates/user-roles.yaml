{{- if .Values.rbac.aggregateToUsers }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "reckon.clusterWide" . }}-view
  labels:
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    {{- include "reckon.labels" . | nindent 4 }}
rules:
  - apiGroups: [reckon.dev]
    resources: [eventstores, eventstores/status, eventstores/scale, subscriptions, subscriptions/status]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "reckon.clusterWide" . }}-edit
  labels:
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
    {{- include "reckon.labels" . | nindent 4 }}
rules:
  - apiGroups: [reckon.dev]
    # A user who can create a Subscription with a sink can send the events of a store and the values of the Secrets in
    # this namespace to any address. Users with the role `edit` can already do this by running a pod.
    # A user who can change an EventStore can grant all rights in it. Users with the role `edit` already have them: they
    # can create tokens for its account `<store>-admin`.
    resources: [eventstores, subscriptions]
    verbs: [create, update, patch, delete, deletecollection]
  - apiGroups: [reckon.dev]
    resources: [eventstores/scale]
    verbs: [update, patch]
{{- end }}
