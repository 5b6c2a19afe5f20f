{{/* The part of a pod's spec that the servers share with the pods for backups. */}}
{{- define "semserver.commonPodSpec" -}}
serviceAccountName: {{ include "semserver.serviceAccountName" . }}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "priorityClassName" "tolerations" }}
{{- if $value }}
{{- dict $key $value | toYaml | nindent 0 }}
{{- end }}
{{- end }}
{{- end }}

{{- define "semserver.containerSecurityContext" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}

{{/* The variables with which semctl logs in. The server ignores them. */}}
{{- define "semserver.semctlEnv" -}}
{{- if .Values.auth.user }}
- {name: SEMSERVER_USER, value: {{ quote .Values.auth.user }}}
{{- end }}
{{- if or .Values.auth.user (not .Values.auth.acl) }}
- {name: SEMSERVER_PASSWORD_FILE, value: /secrets/auth/password}
{{- end }}
{{- if .Values.tls.existingSecret }}
- {name: SEMCTL_TLS_CA, value: /secrets/tls/ca.crt}
{{- end }}
{{- end }}

{{/* The pod template of both modes. */}}
{{- define "semserver.pod" -}}
{{- $peers := printf "%s-peers.%s.svc" (include "semserver.name" .) .Release.Namespace -}}
metadata:
  labels:
    {{- merge (include "semserver.labels" . | fromYaml) .Values.podLabels | toYaml | nindent 4 }}
  annotations:
    {{- merge (dict "checksum/config" (include "semserver.config" . | sha256sum)) .Values.podAnnotations | toYaml | nindent 4 }}
spec:
  {{- include "semserver.commonPodSpec" . | nindent 2 }}
  topologySpreadConstraints:
    {{- if .Values.topologySpreadConstraints }}
    {{- toYaml .Values.topologySpreadConstraints | nindent 4 }}
    {{- else }}
    - topologyKey: topology.kubernetes.io/zone
      maxSkew: 1
      whenUnsatisfiable: {{ eq .Values.zoneSpread "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
      labelSelector:
        matchLabels:
          {{- include "semserver.selector" . | nindent 10 }}
    {{- end }}
  affinity:
    {{- if .Values.affinity }}
    {{- toYaml .Values.affinity | nindent 4 }}
    {{- else }}
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm:
            topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels:
                {{- include "semserver.selector" . | nindent 16 }}
    {{- end }}
  containers:
    - name: semserver
      image: {{ include "semserver.image" . }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args:
        - --config=/etc/semserver/semserver.yaml
        {{- if .Values.auth.acl }}
        - --acl-file=/secrets/auth/users.acl
        {{- else }}
        - --password-file=/secrets/auth/password
        - --metrics-password-file=/secrets/metrics/password
        {{- end }}
        {{- if .Values.auth.oldSecret }}
        - --old-password-file=/secrets/old-auth/password
        {{- end }}
        {{- if .Values.tls.existingSecret }}
        - --tls-cert=/secrets/tls/tls.crt
        - --tls-key=/secrets/tls/tls.key
        - --https=0.0.0.0:7363
        {{- end }}
        {{- if .Values.redis.existingSecret }}
        - --redis-password-file=/secrets/redis/{{ .Values.redis.passwordKey }}
        {{- end }}
        {{- if .Values.redis.url }}
        - {{ print "--redis=" .Values.redis.url | quote }}
        {{- else }}
        - --node-id=$(POD_NAME)
        - --peer-advertise=$(POD_NAME).{{ $peers }}:7361
        - --peer-listen=0.0.0.0:7361
        - --cluster-secret-file=/secrets/peers/cluster-secret
        - --bootstrap-expect={{ .Values.replicas }}
        - --join={{ $peers }}:7361
        {{- end }}
        {{- with .Values.recoverSingle }}
        - --recover-single={{ . }}
        {{- end }}
      env:
        - name: POD_NAME
          valueFrom:
            fieldRef: {fieldPath: metadata.name}
        {{- if .Values.tls.existingSecret }}
        # semctl must use a name that the certificate has.
        - name: SEMSERVER_ADDR
          value: {{ empty .Values.redis.url | ternary (print "$(POD_NAME)." $peers) (include "semserver.host" .) }}
        {{- end }}
        {{- include "semserver.semctlEnv" . | trim | nindent 8 }}
        {{- with .Values.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      ports:
        - {name: clients, containerPort: 7360}
        - {name: http, containerPort: 7362}
        {{- if .Values.tls.existingSecret }}
        - {name: https, containerPort: 7363}
        {{- end }}
        {{- if not .Values.redis.url }}
        - {name: peers, containerPort: 7361}
        {{- end }}
      lifecycle:
        preStop: {sleep: {seconds: 5}} # until the Service stops sending new connections
      livenessProbe:
        httpGet: {path: /livez, port: http}
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        httpGet: {path: /readyz, port: http}
        periodSeconds: 3
        timeoutSeconds: 3
      resources:
        {{- toYaml .Values.resources | nindent 8 }}
      securityContext:
        {{- include "semserver.containerSecurityContext" . | nindent 8 }}
      {{- $secrets := dict "auth" (include "semserver.secretName" .) "old-auth" .Values.auth.oldSecret "tls" .Values.tls.existingSecret "redis" .Values.redis.existingSecret }}
      {{- if not .Values.auth.acl }}
      {{- $_ := set $secrets "metrics" (include "semserver.metricsSecretName" .) }}
      {{- end }}
      {{- if not .Values.redis.url }}
      {{- $_ := set $secrets "peers" (include "semserver.peerSecretName" .) }}
      {{- end }}
      volumeMounts:
        - {name: config, mountPath: /etc/semserver, readOnly: true}
        {{- range $volume, $secret := $secrets }}
        {{- if $secret }}
        - {name: {{ $volume }}, mountPath: /secrets/{{ $volume }}, readOnly: true}
        {{- end }}
        {{- end }}
        {{- if not .Values.redis.url }}
        - {name: data, mountPath: /data}
        {{- end }}
        {{- with .Values.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumes:
    - name: config
      configMap: {name: {{ include "semserver.name" . }}}
    {{- range $volume, $secret := $secrets }}
    {{- if $secret }}
    - name: {{ $volume }}
      secret: {secretName: {{ quote $secret }}, defaultMode: 288} # 0440
    {{- end }}
    {{- end }}
    {{- with .Values.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
