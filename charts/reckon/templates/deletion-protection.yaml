{{- if .Values.deletionProtection.enforce }}
{{- $name := include "reckon.clusterWide" . }}
{{- $protected := "has(params.spec.deletionProtection) && params.spec.deletionProtection" }}
# Refuses every request to delete an EventStore with `spec.deletionProtection`, in all namespaces that the operator
# manages.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-deletion-protection
  labels:
    {{- include "reckon.labels" . | nindent 4 }}
spec:
  # Refuse the deletion if the policy cannot be evaluated.
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [reckon.dev]
        apiVersions: [v1alpha1]
        operations: [DELETE]
        resources: [eventstores]
  validations:
    - expression: "!has(oldObject.spec.deletionProtection) || !oldObject.spec.deletionProtection"
      messageExpression: "'EventStore ' + oldObject.metadata.name + ' is protected: set spec.deletionProtection to false before it is deleted'"
      reason: Forbidden
---
{{- include "reckon.protection" (list . "deletion-protection" false) }}
---
# Protects the volumes of these stores. When a namespace is deleted, Kubernetes deletes the objects in it in any order.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-volume-protection
  labels:
    {{- include "reckon.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  paramKind:
    apiVersion: reckon.dev/v1alpha1
    kind: EventStore
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [DELETE]
        resources: [persistentvolumeclaims]
    objectSelector:
      matchExpressions:
        - key: reckon.dev/store
          operator: Exists
  matchConditions:
    # The operator may delete the claims of removed members, if the specification of the store allows it.
    - name: not-the-operator
      expression: "request.userInfo.username != 'system:serviceaccount:{{ .Release.Namespace }}:{{ include "reckon.serviceAccount" . }}'"
  validations:
    - expression: "!({{ $protected }} && oldObject.metadata.labels['reckon.dev/store'] == params.metadata.name)"
      messageExpression: "'PersistentVolumeClaim ' + oldObject.metadata.name + ' belongs to the protected EventStore ' + params.metadata.name + ': set its spec.deletionProtection to false first'"
      reason: Forbidden
---
{{- include "reckon.protection" (list . "volume-protection" true) }}
---
# Protects the namespaces of these stores. The deletion of a namespace cannot be cancelled, and it deletes the pods.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-namespace-protection
  labels:
    {{- include "reckon.labels" . | nindent 4 }}
spec:
  # Allow the deletion if the policy cannot be evaluated, for example because the EventStore definition is not
  # installed. Otherwise no namespace of the cluster could be deleted.
  failurePolicy: Ignore
  paramKind:
    apiVersion: reckon.dev/v1alpha1
    kind: EventStore
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [DELETE]
        resources: [namespaces]
  validations:
    - expression: "!({{ $protected }})"
      messageExpression: "'Namespace ' + request.name + ' has the protected EventStore ' + params.metadata.name + ': set its spec.deletionProtection to false first'"
      reason: Forbidden
---
{{- include "reckon.protection" (list . "namespace-protection" true) }}
{{- end }}
{{- if .Values.deletionProtection.resourceTypes }}
---
# Protects the resource types. A policy for an object outside of namespaces cannot look for protected stores.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "reckon.clusterWide" . }}-type-protection
  labels:
    {{- include "reckon.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [apiextensions.k8s.io]
        apiVersions: [v1]
        operations: [DELETE]
        resources: [customresourcedefinitions]
  validations:
    # Not `resourceNames`: the deletion of a collection has no name.
    - expression: "oldObject.spec.group != 'reckon.dev'"
      messageExpression: "'Deleting ' + oldObject.metadata.name + ' deletes each ' + oldObject.spec.names.kind + ': set deletionProtection.resourceTypes of the chart reckon to false first'"
      reason: Forbidden
---
{{- include "reckon.protection" (list . "type-protection" false) }}
{{- end }}
