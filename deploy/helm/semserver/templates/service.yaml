apiVersion: v1
kind: Service
metadata:
  {{- include "semserver.metadata" . | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  selector:
    {{- include "semserver.selector" . | nindent 4 }}
  ports:
    - {name: clients, port: 7360, targetPort: clients}
    - {name: http, port: 7362, targetPort: http}
    {{- if .Values.tls.existingSecret }}
    - {name: https, port: 7363, targetPort: https}
    {{- end }}
{{- if not .Values.redis.url }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "semserver.name" . }}-peers
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "semserver.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Nodes must find each other to become ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "semserver.selector" . | nindent 4 }}
  ports:
    - {name: clients, port: 7360, targetPort: clients}
    - {name: peers, port: 7361, targetPort: peers}
{{- end }}
