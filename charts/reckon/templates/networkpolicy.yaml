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
        # The tunnels of Istio's ambient mode and of Linkerd.
        - port: 15008
          protocol: TCP
        - port: 4143
          protocol: TCP
      {{- with .Values.networkPolicy.metricsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
        # The probes of the kubelet in Istio's ambient mode.
        - ipBlock: {cidr: 169.254.7.127/32}
        - ipBlock: {cidr: "fd16:9254:7127:1337:ffff:ffff:ffff:ffff/128"}
      {{- end }}
{{- end }}
