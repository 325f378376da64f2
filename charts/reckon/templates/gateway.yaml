{{- $gateway := .Values.gateway | default dict }}
{{- if $gateway.enabled }}
{{- $name := printf "%s-gateway" (include "reckon.name" .) }}
{{- $role := printf "%s-%s" .Release.Namespace $name }}
{{- $ownLabels := include "reckon.ownLabels" . | replace "component: operator" "component: gateway" }}
{{- $labels := include "reckon.merge" (list .Values.commonLabels (fromYaml $ownLabels)) }}
{{- $selector := include "reckon.selector" . | replace "component: operator" "component: gateway" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- $labels | nindent 4 }}
{{- range .Values.watchNamespaces | default (list "") }}
{{- $kind := empty . | ternary "ClusterRole" "Role" }}
---
# The only right of the gateway. It has none in a store.
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata:
  name: {{ $role }}
  {{- with . }}
  namespace: {{ . | quote }}
  {{- end }}
  labels:
    {{- $labels | nindent 4 }}
rules:
  - apiGroups: [reckon.dev]
    resources: [eventstores]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: {{ $role }}
  {{- with . }}
  namespace: {{ . | quote }}
  {{- end }}
  labels:
    {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $kind }}
  name: {{ $role }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ $.Release.Namespace | quote }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- $labels | nindent 4 }}
  {{- with $gateway.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $gateway.service.type }}
  selector:
    {{- $selector | nindent 4 }}
  ports:
    - name: client
      port: {{ $gateway.service.port }}
      targetPort: client
      protocol: TCP
      appProtocol: {{ $gateway.service.appProtocol | default "https" | quote }}
{{- if .Values.podDisruptionBudget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- $labels | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- $labels | nindent 4 }}
spec:
  replicas: {{ $gateway.replicas }}
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "reckon.merge" (list .Values.commonLabels .Values.podLabels ($ownLabels | fromYaml)) | nindent 8 }}
      annotations:
        {{- $defaults := dict "kubectl.kubernetes.io/default-container" "gateway" }}
        {{- include "reckon.merge" (list $defaults .Values.podAnnotations) | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}
      enableServiceLinks: false
      {{- include "reckon.placement" . | nindent 6 }}
      securityContext:
        {{- include "reckon.podSecurity" . | nindent 8 }}
      containers:
        - name: gateway
          image: "{{ include "reckon.image" (list . .Values.image) }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/reckon-operator]
          args:
            - --log-format={{ .Values.log.format }}
            - --log={{ .Values.log.filter }}
            {{- range .Values.watchNamespaces }}
            - --namespace={{ . }}
            {{- end }}
            - gateway
            - --serve-certificate=/var/run/reckon/tls/tls.crt
            - --serve-key=/var/run/reckon/tls/tls.key
            {{- range $gateway.domains }}
            - --domain={{ . }}
            {{- end }}
            {{- if $gateway.openStores }}
            - --open-stores
            {{- end }}
          {{- with include "reckon.extraEnv" . }}
          env:
            {{- . | nindent 12 }}
          {{- end }}
          ports:
            - name: client
              containerPort: 7430
              protocol: TCP
          # The gateway listens when it knows the stores.
          readinessProbe:
            tcpSocket:
              port: client
            periodSeconds: 2
          # Load balancers send new connections for a moment after the pod has left the Service.
          lifecycle:
            preStop:
              sleep:
                seconds: 3
          securityContext:
            {{- include "reckon.containerSecurity" . | nindent 12 }}
          {{- with $gateway.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - name: tls
              mountPath: /var/run/reckon/tls
              readOnly: true
      volumes:
        - name: tls
          secret:
            secretName: {{ $gateway.secretName | default (printf "%s-tls" $name) | quote }}
      topologySpreadConstraints:
        {{- include "reckon.spread" (list . $selector (list "kubernetes.io/hostname" "topology.kubernetes.io/zone")) | trim | nindent 8 }}
{{- end }}
