apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "reckon.operator" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "reckon.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels:
      {{- include "reckon.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "reckon.merge" (list .Values.commonLabels .Values.podLabels (include "reckon.ownLabels" . | fromYaml)) | nindent 8 }}
      annotations:
        {{- $defaults := dict "kubectl.kubernetes.io/default-container" "operator" }}
        {{- include "reckon.merge" (list $defaults .Values.podAnnotations) | nindent 8 }}
    spec:
      serviceAccountName: {{ include "reckon.serviceAccount" . | quote }}
      automountServiceAccountToken: true
      enableServiceLinks: false
      {{- include "reckon.placement" . | nindent 6 }}
      securityContext:
        {{- include "reckon.podSecurity" . | nindent 8 }}
      terminationGracePeriodSeconds: 20
      containers:
        - name: operator
          image: "{{ include "reckon.image" (list . .Values.image) }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/reckon-operator]
          args:
            - --node-image={{ include "reckon.image" (list . .Values.nodeImage) }}
            - --pod-user={{ include "reckon.podUser" . }}
            {{- if eq (toString .Values.secureNewStores) "false" }}
            - --secure-new-stores=false
            {{- end }}
            - --lease-name={{ include "reckon.operator" . }}
            - --http-listen=[::]:7440
            - --subscription-refresh-s={{ .Values.subscriptions.refreshSeconds }}
            - --log-format={{ .Values.log.format }}
            - --log={{ .Values.log.filter }}
            {{- range .Values.watchNamespaces }}
            - --namespace={{ . }}
            {{- end }}
          env:
            {{- /* Not a flag, which an earlier operator would refuse. */}}
            {{- $connect := deepCopy (.Values.connectImage | default dict) }}
            {{- $beside := regexReplaceAll "[a-z0-9]+$" (regexReplaceAll "(:[^/@]*)?@.*$" .Values.nodeImage.repository "") "connect" }}
            - name: RECKON_OPERATOR_CONNECT_IMAGE
              value: {{ include "reckon.image" (list . (set $connect "repository" ($connect.repository | default $beside))) | quote }}
            - name: RECKON_OPERATOR_IDENTITY
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: RECKON_OPERATOR_LEASE_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            {{- with include "reckon.extraEnv" . }}
            {{- . | nindent 12 }}
            {{- end }}
          ports:
            - name: http
              containerPort: 7440
              protocol: TCP
          # The operator starts quickly. The limit of 60 s allows for a Kubernetes node that pulls many images at once.
          startupProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 10
            timeoutSeconds: 2
            failureThreshold: 3
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          securityContext:
            {{- include "reckon.containerSecurity" . | nindent 12 }}
          {{- with .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "reckon.selector" . | nindent 20 }}
        {{- end }}
      topologySpreadConstraints:
        {{- include "reckon.spread" (list . (include "reckon.selector" .) (list "topology.kubernetes.io/zone")) | trim | nindent 8 }}
