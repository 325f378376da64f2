{{- if or (not (hasKey .Values "uninstall")) .Values.uninstall.removeFinalizers }}
{{- $name := printf "%s-uninstall" (include "reckon.operator" .) }}
{{- $clusterWide := printf "%s-uninstall" (include "reckon.clusterWide" .) }}
# A Job that removes the finalizers of all EventStores and Subscriptions. Helm creates it and its rights only during
# `helm uninstall`, after it has deleted all other objects of the release.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "reckon.labels" . | nindent 4 }}
  annotations:
    {{- include "reckon.afterUninstall" "-2" | nindent 4 }}
automountServiceAccountToken: false
{{- range (.Values.watchNamespaces | default (list "")) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ ternary "Role" "ClusterRole" (ne . "") }}
metadata:
  name: {{ $clusterWide }}
  {{- with . }}
  namespace: {{ . | quote }}
  {{- end }}
  labels:
    {{- include "reckon.labels" $ | nindent 4 }}
  annotations:
    {{- include "reckon.afterUninstall" "-2" | nindent 4 }}
rules:
  - apiGroups: [reckon.dev]
    resources: [eventstores, subscriptions]
    verbs: [list, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ ternary "RoleBinding" "ClusterRoleBinding" (ne . "") }}
metadata:
  name: {{ $clusterWide }}
  {{- with . }}
  namespace: {{ . | quote }}
  {{- end }}
  labels:
    {{- include "reckon.labels" $ | nindent 4 }}
  annotations:
    {{- include "reckon.afterUninstall" "-1" | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ ternary "Role" "ClusterRole" (ne . "") }}
  name: {{ $clusterWide }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ $.Release.Namespace | quote }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "reckon.labels" . | nindent 4 }}
  annotations:
    {{- include "reckon.afterUninstall" "0" | nindent 4 }}
spec:
  backoffLimit: 3
  activeDeadlineSeconds: 120
  template:
    metadata:
      labels:
        app.kubernetes.io/name: reckon-uninstall
        app.kubernetes.io/instance: {{ .Release.Name | quote }}
        # The proxy of a service mesh would keep the Job from completing.
        {{- include "reckon.merge" (list .Values.commonLabels (dict "sidecar.istio.io/inject" "false")) | nindent 8 }}
      annotations:
        linkerd.io/inject: disabled
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: true
      enableServiceLinks: false
      {{- include "reckon.placement" . | nindent 6 }}
      securityContext:
        {{- include "reckon.podSecurity" . | nindent 8 }}
      containers:
        - name: uninstall
          image: "{{ include "reckon.image" (list . .Values.image) }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/reckon-operator]
          args:
            - --remove-finalizers
            {{- range .Values.watchNamespaces }}
            - --namespace={{ . }}
            {{- end }}
          {{- with include "reckon.extraEnv" . }}
          env:
            {{- . | nindent 12 }}
          {{- end }}
          securityContext:
            {{- include "reckon.containerSecurity" . | nindent 12 }}
          {{- with .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
{{- end }}
