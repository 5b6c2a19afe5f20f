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

{{- define "semserver.metricsSecretName" -}}
{{ .Values.metrics.existingSecret | default (print (include "semserver.name" .) "-metrics") }}
{{- end }}

{{/* A Secret with one random value, which survives upgrades and reinstalls. Ends with the data, so that a template can add more. */}}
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

{{/* The name under which clients find the Service, and which the certificate must have. */}}
{{- define "semserver.host" -}}
{{ include "semserver.name" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "semserver.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "semserver.serviceAccountName" -}}
{{ .Values.serviceAccount.name | default (.Values.serviceAccount.create | ternary (include "semserver.name" .) "default") }}
{{- end }}

{{/* The server's configuration file. */}}
{{- define "semserver.config" -}}
{{- if .Values.semaphores }}
{{- merge (dict "semaphores" .Values.semaphores) .Values.config | toYaml }}
{{- else }}
{{- toYaml .Values.config }}
{{- end }}
{{- end }}

{{/* Prometheus's job. The alerts combine the servers of a job, so no other release may share it. */}}
{{- define "semserver.job" -}}
{{ .Release.Namespace }}/{{ include "semserver.name" . }}
{{- end }}

{{/* A CronJob's name has at most 52 characters. */}}
{{- define "semserver.backupName" -}}
{{ include "semserver.name" . | trunc 45 | trimSuffix "-" }}-backup
{{- end }}

{{/* Differs from semserver.selector, so that the Service sends no clients to a backup job. */}}
{{- define "semserver.backupSelector" -}}
app.kubernetes.io/name: semserver-backup
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}
