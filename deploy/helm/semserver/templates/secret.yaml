{{- if not .Values.auth.existingSecret }}
{{- if .Values.auth.acl }}
{{- fail "auth.acl requires auth.existingSecret, with the key users.acl" }}
{{- end }}
{{ include "semserver.randomSecret" (dict "root" . "name" (include "semserver.secretName" .) "key" "password") }}
{{- end }}
{{- if not (or .Values.redis.url .Values.peers.existingSecret) }}
---
{{ include "semserver.randomSecret" (dict "root" . "name" (include "semserver.peerSecretName" .) "key" "cluster-secret") }}
{{- end }}
