{{/* Kubernetes appends 11 characters to a StatefulSet's name in a label of at most 63. */}}
{{- define "semserver.name" -}}
{{ contains "semserver" .Release.Name | ternary .Release.Name (print .Release.Name "-semserver") | trunc 52 | trimSuffix "-" }}
{{- end }}

{{- define "semserver.secretName" -}}
{{ .Values.auth.existingSecret | default (include "semserver.name" .) }}
{{- end }}

{{- define "semserver.peerSecretName" -}}
{{ .Values.peers.existingSecret | default (print (include "semserver.name" .) "-peers") }}
{{- end }}

{{/* A Secret with one random value, which survives upgrades and reinstalls. */}}
{{- define "semserver.randomSecret" -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ .name }}
  namespace: {{ .root.Release.Namespace | quote }}
  labels:
    {{- include "semserver.labels" .root | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
data:
  {{ .key }}: {{ lookup "v1" "Secret" .root.Release.Namespace .name | dig "data" .key (randAlphaNum 40 | b64enc) | quote }}
{{- end }}

{{- define "semserver.selector" -}}
app.kubernetes.io/name: semserver
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "semserver.labels" -}}
{{ include "semserver.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* Ends with the labels, so that a template can add more. */}}
{{- define "semserver.metadata" -}}
name: {{ include "semserver.name" . }}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "semserver.labels" . | nindent 2 }}
{{- end }}
