apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "reckon.operator" . }}-lease
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "reckon.labels" . | nindent 4 }}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [{{ include "reckon.operator" . }}]
    verbs: [get, update]
  # RBAC cannot restrict `create` by resource name.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "reckon.operator" . }}-lease
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "reckon.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "reckon.operator" . }}-lease
subjects:
  - kind: ServiceAccount
    name: {{ include "reckon.serviceAccount" . | quote }}
    namespace: {{ .Release.Namespace | quote }}
