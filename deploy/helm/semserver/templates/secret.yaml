{{- if not .Values.auth.existingSecret }}
{{ include "semserver.randomSecret" (dict "root" . "name" (include "semserver.secretName" .) "key" "password") }}
{{- end }}
{{- if not (or .Values.redis.url .Values.peers.existingSecret) }}
---
{{ include "semserver.randomSecret" (dict "root" . "name" (include "semserver.peerSecretName" .) "key" "cluster-secret") }}
{{- end }}
{{- if not (or .Values.auth.acl .Values.metrics.existingSecret) }}
---
{{ include "semserver.randomSecret" (dict "root" . "name" (include "semserver.metricsSecretName" .) "key" "password") }}
  username: {{ b64enc "metrics" }}
{{- end }}
