{{- if .Values.networkPolicy.enabled }}
# Allows only the traffic that the operator needs: probes of the kubelet and requests for metrics.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "reckon.operator" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "reckon.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "reckon.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: http
          protocol: TCP
      {{- with .Values.networkPolicy.metricsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
