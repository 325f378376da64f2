{{- /* Created only if the cluster has the types of the Prometheus operator. */}}
{{- if .Values.monitoring.monitors.enabled }}
{{- if .Capabilities.APIVersions.Has "monitoring.coreos.com/v1/PodMonitor" }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "reckon.name" . }}-nodes
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "reckon.merge" (list (include "reckon.labels" . | fromYaml) .Values.monitoring.labels) | nindent 4 }}
spec:
  namespaceSelector:
    {{- if .Values.watchNamespaces }}
    matchNames:
      {{- toYaml .Values.watchNamespaces | nindent 6 }}
    {{- else }}
    any: true
    {{- end }}
  selector:
    matchLabels:
      app.kubernetes.io/name: reckon
    matchExpressions:
      - { key: app.kubernetes.io/component, operator: In, values: [node, read-replica] }
  podMetricsEndpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.monitoring.monitors.interval }}
{{- end }}
{{- if .Capabilities.APIVersions.Has "monitoring.coreos.com/v1/ServiceMonitor" }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "reckon.operator" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "reckon.merge" (list (include "reckon.labels" . | fromYaml) .Values.monitoring.labels) | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "reckon.selector" . | nindent 6 }}
  endpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.monitoring.monitors.interval }}
{{- end }}
{{- end }}
