apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "semserver.metadata" . | nindent 2 }}
data:
  semserver.yaml: |
    {{- toYaml .Values.config | nindent 4 }}
