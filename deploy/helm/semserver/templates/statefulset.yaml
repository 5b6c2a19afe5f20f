{{- if not .Values.redis.url }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "semserver.metadata" . | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "semserver.name" . }}-peers
  # No node is ready without a quorum, so all must start together. Updates still replace one at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      {{- include "semserver.selector" . | nindent 6 }}
  template:
    {{- include "semserver.pod" . | nindent 4 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .Values.persistence.size }}}
{{- end }}
