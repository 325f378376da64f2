apiVersion: v1
kind: Service
metadata:
  name: {{ include "reckon.operator" . }}-metrics
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "reckon.labels" . | nindent 4 }}
  {{- with .Values.metrics.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  # Headless, because each replica has its own metrics.
  clusterIP: None
  selector:
    {{- include "reckon.selector" . | nindent 4 }}
  ports:
    - name: http
      port: 7440
      targetPort: http
      protocol: TCP
