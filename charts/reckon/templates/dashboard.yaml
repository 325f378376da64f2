{{- if .Values.monitoring.dashboard.enabled }}
# The sidecar of Grafana loads dashboards from ConfigMaps with the labels in `monitoring.dashboard.labels`.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "reckon.name" . }}-dashboard
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "reckon.merge" (list (include "reckon.labels" . | fromYaml) .Values.monitoring.dashboard.labels) | nindent 4 }}
data:
  reckon.json: |-
    {{- .Files.Get "files/dashboard.json" | nindent 4 }}
{{- end }}
