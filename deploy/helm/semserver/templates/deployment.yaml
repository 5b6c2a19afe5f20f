{{- if .Values.redis.url }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "semserver.metadata" . | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels:
      {{- include "semserver.selector" . | nindent 6 }}
  template:
    {{- include "semserver.pod" . | nindent 4 }}
{{- end }}
