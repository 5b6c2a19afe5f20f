{{/* The pod template of both modes. */}}
{{- define "semserver.pod" -}}
{{- $peers := printf "%s-peers.%s.svc" (include "semserver.name" .) .Release.Namespace -}}
metadata:
  labels:
    {{- merge (include "semserver.labels" . | fromYaml) .Values.podLabels | toYaml | nindent 4 }}
  annotations:
    {{- merge (dict "checksum/config" (toYaml .Values.config | sha256sum)) .Values.podAnnotations | toYaml | nindent 4 }}
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    {{- toYaml .Values.podSecurityContext | nindent 4 }}
  {{- range $key, $value := pick .Values "affinity" "imagePullSecrets" "nodeSelector" "priorityClassName" "tolerations" "topologySpreadConstraints" }}
  {{- if $value }}
  {{- dict $key $value | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
  {{- if not .Values.affinity }}
  affinity:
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
      image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args:
        - --config=/etc/semserver/semserver.yaml
        {{- if .Values.auth.acl }}
        - --acl-file=/secrets/auth/users.acl
        {{- else }}
        - --password-file=/secrets/auth/password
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
        - --client-advertise=$(POD_NAME).{{ $peers }}:7360
        - --peer-advertise=$(POD_NAME).{{ $peers }}:7361
        - --peer-listen=0.0.0.0:7361
        - --cluster-secret-file=/secrets/peers/cluster-secret
        - --bootstrap-expect={{ .Values.replicas }}
        - --join={{ $peers }}:7361
        {{- end }}
      env:
        - name: POD_NAME
          valueFrom:
            fieldRef: {fieldPath: metadata.name}
        {{- if not .Values.auth.acl }}
        - {name: SEMSERVER_PASSWORD_FILE, value: /secrets/auth/password}
        {{- end }}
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
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      {{- $secrets := dict "auth" (include "semserver.secretName" .) "tls" .Values.tls.existingSecret "redis" .Values.redis.existingSecret }}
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
