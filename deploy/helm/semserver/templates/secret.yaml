{{- if not .Values.auth.existingSecret }}
{{- if .Values.auth.acl }}
{{- fail "auth.acl requires auth.existingSecret, with the key users.acl" }}
{{- end }}
{{- $installed := lookup "v1" "Secret" .Release.Namespace (include "semserver.name" .) }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "semserver.metadata" . | nindent 2 }}
data:
  {{- range list "password" "cluster-secret" }}
  {{ . }}: {{ dig "data" . (randAlphaNum 40 | b64enc) $installed | quote }}
  {{- end }}
{{- end }}
