{{- if and .Values.monitoring.alerts.enabled (.Capabilities.APIVersions.Has "monitoring.coreos.com/v1/PrometheusRule") }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "reckon.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "reckon.merge" (list (include "reckon.labels" . | fromYaml) .Values.monitoring.labels) | nindent 4 }}
spec:
  {{- /* Not rendered as a template: the braces in the file are templates of Prometheus. */}}
  {{- .Files.Get "files/alerts.yaml" | nindent 2 }}
{{- end }}
