{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "semserver.metadata" . | nindent 2 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "semserver.selector" . | nindent 6 }}
  endpoints:
    - path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ include "semserver.job" . | quote }}}
      basicAuth:
        username: {name: {{ include "semserver.metricsSecretName" . | quote }}, key: username}
        password: {name: {{ include "semserver.metricsSecretName" . | quote }}, key: password}
      {{- if .Values.tls.existingSecret }}
      port: https
      scheme: https
      {{- $ca := dict "secret" (dict "name" .Values.tls.existingSecret "key" "ca.crt") }}
      {{- $host := include "semserver.host" . }}
      tlsConfig:
        {{- .Values.serviceMonitor.tlsConfig | default (dict "ca" $ca "serverName" $host) | toYaml | nindent 8 }}
      {{- else }}
      port: http
      scheme: http
      {{- end }}
{{- end }}
