{{/* Names, labels and other parts that several templates share. */}}

{{/* By default the release name, with `reckon` added if it lacks it. At most 40 characters, so that suffixes fit. */}}
{{- define "reckon.name" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride -}}
{{- else if contains "reckon" .Release.Name -}}
{{- .Release.Name | trunc 40 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-reckon" (.Release.Name | trunc 33 | trimSuffix "-") -}}
{{- end -}}
{{- end }}

{{- define "reckon.operator" -}}
{{ include "reckon.name" . }}-operator
{{- end }}

{{- define "reckon.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (include "reckon.operator" .) }}
{{- end }}

{{/* The name of cluster-wide objects. It contains the namespace because two releases can have the same name. */}}
{{- define "reckon.clusterWide" -}}
{{ .Release.Namespace }}-{{ include "reckon.operator" . }}
{{- end }}

{{- define "reckon.selector" -}}
app.kubernetes.io/name: reckon-operator
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: operator
{{- end }}

{{- define "reckon.ownLabels" -}}
{{ include "reckon.selector" . }}
app.kubernetes.io/part-of: reckon
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "reckon.labels" -}}
{{- $own := include "reckon.ownLabels" . -}}
{{ $own }}
{{- range $key, $value := .Values.commonLabels }}
{{- if or (hasKey (fromYaml $own) $key) (hasPrefix "rbac.authorization.k8s.io/aggregate-to-" $key) }}
{{- fail (printf "commonLabels must not have the key %s: the chart sets this label" $key) }}
{{- end }}
{{ toYaml (dict $key $value) }}
{{- end }}
{{- end }}

{{/* A list of maps as one map, so that no key occurs twice. Later maps take precedence. */}}
{{- define "reckon.merge" -}}
{{- $merged := dict }}
{{- range . }}
{{- $merged = mergeOverwrite $merged (. | default dict) }}
{{- end }}
{{- toYaml $merged }}
{{- end }}

{{/* The rights that the operator needs in each namespace that it manages. */}}
{{- define "reckon.rules" -}}
- apiGroups: [reckon.dev]
  resources: [eventstores, subscriptions]
  verbs: [get, list, watch, patch]
- apiGroups: [reckon.dev]
  resources: [eventstores/status, subscriptions/status]
  verbs: [get, patch]
# Required to set `blockOwnerDeletion` in the owner references of managed objects.
- apiGroups: [reckon.dev]
  resources: [eventstores/finalizers, subscriptions/finalizers]
  verbs: [update]
# StatefulSets run the nodes of stores. Deployments deliver events to the sinks of subscriptions.
- apiGroups: [apps]
  resources: [statefulsets, deployments]
  verbs: [get, list, watch, create, patch, delete]
# The operator keeps the certificates of each store in Secrets. It also reads the Secrets that a store or a subscription
# names. It cannot list or watch Secrets, and changes only those that it created.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, create, patch, delete]
# Required for `spec.tls.issuerRef`.
- apiGroups: [cert-manager.io]
  resources: [certificates]
  verbs: [get, create, patch, delete]
- apiGroups: [""]
  resources: [pods, persistentvolumeclaims]
  verbs: [get, list, watch, patch, delete]
# Only for a dry run: before the operator replaces a pod or a claim, it asks whether the new one would be admitted.
- apiGroups: [""]
  resources: [pods, persistentvolumeclaims]
  verbs: [create]
# The operator reads these objects by name. It changes and deletes only objects that it created for a store.
- apiGroups: [""]
  resources: [services, configmaps, serviceaccounts]
  verbs: [get, create, patch, delete]
# Required to give the grant of a sink only to an account that belongs to its subscription.
- apiGroups: [""]
  resources: [serviceaccounts]
  verbs: [list]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, create, patch, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, create, patch, delete]
# The operator lists the events of a StatefulSet to quote why a pod was refused.
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [list, create, patch]
{{- end }}

{{/* The binding of an admission policy. Arguments: `list . POLICY BY-STORE`. If BY-STORE is true, the API server
evaluates the policy once for each EventStore in the namespace of the request. */}}
{{- define "reckon.protection" }}
{{- $root := index . 0 }}
{{- $name := printf "%s-%s" (include "reckon.clusterWide" $root) (index . 1) }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "reckon.labels" $root | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
  {{- if index . 2 }}
  paramRef:
    selector: {}
    parameterNotFoundAction: Allow
  {{- end }}
  {{- include "reckon.managedNamespaces" $root }}
{{- end }}

{{/* The part of a binding that limits its policy to the namespaces that the operator manages. */}}
{{- define "reckon.managedNamespaces" }}
  {{- with .Values.watchNamespaces }}
  matchResources:
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: In
          values:
            {{- toYaml . | nindent 12 }}
  {{- end }}
{{- end }}

{{/* Annotations of objects that exist only while the release is uninstalled. Helm creates the lowest weight first. */}}
{{- define "reckon.afterUninstall" -}}
helm.sh/hook: post-delete
helm.sh/hook-weight: {{ . | quote }}
helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
{{- end }}

{{/* The part of an admission policy that selects new pods which ask for a sidecar. */}}
{{- define "reckon.clientPods" }}
  matchConstraints:
    {{- /* With all defaults: Argo CD would show those of a MutatingAdmissionPolicy as a difference. */}}
    matchPolicy: Equivalent
    namespaceSelector: {}
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
        scope: "*"
    objectSelector:
      matchExpressions:
        - key: reckon.dev/store-client
          operator: Exists
{{- end }}
