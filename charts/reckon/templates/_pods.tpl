{{/* Settings that all pods of this chart share. */}}

{{/* The user ID of the pods, or `none` if the cluster assigns it. */}}
{{- define "reckon.podUser" -}}
{{- $user := .Values.podUser | default "auto" -}}
{{- if not (kindIs "string" $user) -}}
{{ int64 $user }}
{{- else if ne $user "auto" -}}
{{ $user }}
{{- else if .Capabilities.APIVersions.Has "security.openshift.io/v1" -}}
none
{{- else -}}
65532
{{- end -}}
{{- end }}

{{- define "reckon.podSecurity" -}}
{{- $user := include "reckon.podUser" . -}}
runAsNonRoot: true
{{- if ne $user "none" }}
runAsUser: {{ $user }}
runAsGroup: {{ $user }}
fsGroup: {{ $user }}
{{- end }}
seccompProfile:
  type: RuntimeDefault
{{- end }}

{{/* The security context of the containers. */}}
{{- define "reckon.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
runAsNonRoot: true
capabilities:
  drop: [ALL]
{{- end }}

{{/* `extraEnv`; empty without any. Server-side apply refuses a container that has a variable twice. */}}
{{- define "reckon.extraEnv" -}}
{{- $names := list }}
{{- range .Values.extraEnv }}
{{- if has .name (list "RECKON_OPERATOR_IDENTITY" "RECKON_OPERATOR_LEASE_NAMESPACE") }}
{{- fail (printf "extraEnv must not have the name %s: the chart sets this variable" .name) }}
{{- else if has .name $names }}
{{- fail (printf "extraEnv has the name %s twice" .name) }}
{{- end }}
{{- $names = append $names .name }}
{{- end }}
{{- with .Values.extraEnv }}
{{- toYaml . }}
{{- end }}
{{- end }}

{{/* Image pull secrets, priority and scheduling. */}}
{{- define "reckon.placement" -}}
{{- $secrets := .Values.imagePullSecrets | default list }}
{{- range (.Values.global | default dict).imagePullSecrets }}
{{- $secrets = append $secrets (kindIs "string" . | ternary (dict "name" .) .) }}
{{- end }}
{{- with uniq $secrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ . | quote }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The reference of an image. Arguments: `list . IMAGE`. It has a tag also with a digest, because the operator reads
the version from the tag. */}}
{{- define "reckon.image" -}}
{{- $root := first . }}
{{- $image := last . }}
{{- $repository := $image.repository }}
{{- if regexMatch ":[^/@]*$" $repository }}
{{- fail (printf "the `repository` of an image is %q, must have no tag or digest: set `tag` or `digest` beside it" $repository) }}
{{- end }}
{{- with ($root.Values.global | default dict).imageRegistry }}
{{- $prefix := printf "%s/" (trimSuffix "/" .) }}
{{- if not (hasPrefix $prefix $repository) }}
{{- /* As for container runtimes, the first part is a host if it has a dot or a port, or is `localhost`. */}}
{{- $repository = print $prefix (regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" $repository "") }}
{{- end }}
{{- end }}
{{- $reference := print $repository ":" ($image.tag | default $root.Chart.AppVersion) }}
{{- with $image.digest }}{{ $reference = print $reference "@" . }}{{ end }}
{{- $host := `([-.a-zA-Z0-9]+|\[[:a-fA-F0-9]+\])(:[0-9]+)?/` }}
{{- $part := `[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*` }}
{{- if not (regexMatch (printf `^(%s)?%s(/%s)*(:\w[-.\w]{0,127})?(@[a-z0-9]+:[a-f0-9]{32,})?$` $host $part $part) $reference) }}
{{- fail (printf "the image %q is invalid: `repository` must be [HOST/]PATH with the path in lower case, `tag` may have letters, digits, `_`, `.` and `-`, and a digest belongs in `digest`" $reference) }}
{{- end }}
{{- $reference }}
{{- end }}

{{/* The spread constraints of a Deployment. Arguments: `list . SELECTOR DEFAULT-TOPOLOGY-KEYS`. */}}
{{- define "reckon.spread" -}}
{{- $selector := index . 1 }}
{{- range (first .).Values.topologySpreadConstraints }}
{{- $selected := .labelSelector | default (dict "matchLabels" (fromYaml $selector)) }}
{{ set (deepCopy .) "labelSelector" $selected | list | toYaml }}
{{- else }}
{{- range last . }}
- maxSkew: 1
  topologyKey: {{ . | quote }}
  whenUnsatisfiable: ScheduleAnyway
  labelSelector:
    matchLabels:
      {{- $selector | nindent 6 }}
{{- end }}
{{- end }}
{{- end }}
