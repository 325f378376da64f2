{{- if .Values.rbac.readClusterObjects }}
# Storage classes, persistent volumes and Kubernetes nodes have no namespace. The operator therefore needs this
# ClusterRole even if it manages only some namespaces.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "reckon.clusterWide" . }}-volumes
  labels:
    {{- include "reckon.labels" . | nindent 4 }}
rules:
  # To check that a storage class allows expansion before the operator grows a volume.
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [get]
  # To find out which Kubernetes nodes can mount the volume of an unreachable member.
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get]
  # To check whether one of these Kubernetes nodes still exists.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "reckon.clusterWide" . }}-volumes
  labels:
    {{- include "reckon.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "reckon.clusterWide" . }}-volumes
subjects:
  - kind: ServiceAccount
    name: {{ include "reckon.serviceAccount" . | quote }}
    namespace: {{ .Release.Namespace | quote }}
{{- if not .Values.watchNamespaces }}
---
{{- end }}
{{- end }}
{{- if .Values.watchNamespaces }}
{{- range .Values.watchNamespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  # The name contains the namespace of the release, so that the roles of two operators that manage the same namespace do
  # not collide.
  name: {{ include "reckon.clusterWide" $ }}
  namespace: {{ . | quote }}
  labels:
    {{- include "reckon.labels" $ | nindent 4 }}
rules:
  {{- include "reckon.rules" $ | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "reckon.clusterWide" $ }}
  namespace: {{ . | quote }}
  labels:
    {{- include "reckon.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "reckon.clusterWide" $ }}
subjects:
  - kind: ServiceAccount
    name: {{ include "reckon.serviceAccount" $ | quote }}
    namespace: {{ $.Release.Namespace | quote }}
{{- end }}
{{- else }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "reckon.clusterWide" . }}
  labels:
    {{- include "reckon.labels" . | nindent 4 }}
rules:
  {{- include "reckon.rules" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "reckon.clusterWide" . }}
  labels:
    {{- include "reckon.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "reckon.clusterWide" . }}
subjects:
  - kind: ServiceAccount
    name: {{ include "reckon.serviceAccount" . | quote }}
    namespace: {{ .Release.Namespace | quote }}
{{- end }}
