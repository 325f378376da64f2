apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "reckon.serviceAccount" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "reckon.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
# The pods of the operator set `automountServiceAccountToken: true` themselves.
automountServiceAccountToken: false
