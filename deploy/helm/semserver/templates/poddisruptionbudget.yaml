{{- if gt (int .Values.replicas) 1 }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "semserver.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  {{- /* In cluster mode, a pod that is not ready may still vote, so evicting it can lose the quorum. */}}
  {{- if .Values.redis.url }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector:
    matchLabels:
      {{- include "semserver.selector" . | nindent 6 }}
{{- end }}
