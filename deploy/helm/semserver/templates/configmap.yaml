apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "semserver.metadata" . | nindent 2 }}
data:
  semserver.yaml: |
    {{- include "semserver.config" . | nindent 4 }}
