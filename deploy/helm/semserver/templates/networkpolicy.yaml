{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "semserver.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "semserver.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # The servers. They also need the client port, for semctl in their pods.
    - ports: [{port: 7360}, {port: 7361}]
      from:
        - podSelector:
            matchLabels:
              {{- include "semserver.selector" . | nindent 14 }}
    # Clients. A rule without "from" allows everyone.
    - ports: [{port: 7360}, {port: 7362}, {port: 7363}]
      {{- with .Values.networkPolicy.clients }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- with .Values.networkPolicy.monitoring }}
    - ports: [{port: 7362}, {port: 7363}]
      from:
        {{- toYaml . | nindent 8 }}
    {{- end }}
    {{- if .Values.backup.enabled }}
    - ports: [{port: 7360}]
      from:
        - podSelector:
            matchLabels:
              {{- include "semserver.backupSelector" . | nindent 14 }}
    {{- end }}
{{- end }}
