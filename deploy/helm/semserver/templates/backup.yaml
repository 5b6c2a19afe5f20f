{{- if .Values.backup.enabled }}
{{- $backup := .Values.backup }}
{{- $name := include "semserver.backupName" . }}
{{- $claim := $backup.existingClaim | default $name }}
{{- $labels := merge (include "semserver.backupSelector" . | fromYaml) (include "semserver.labels" . | fromYaml) }}
{{- $podLabels := merge (deepCopy $labels) $backup.podLabels }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- toYaml $labels | nindent 4 }}
spec:
  schedule: {{ quote $backup.schedule }}
  # The pod for browsing has the volume, which may be mountable on only one node.
  suspend: {{ $backup.browse }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: 1800 # a job that cannot start must not block the later ones
      template:
        metadata:
          labels:
            {{- toYaml $podLabels | nindent 12 }}
          {{- with $backup.podAnnotations }}
          annotations:
            {{- toYaml . | nindent 12 }}
          {{- end }}
        spec:
          {{- include "semserver.commonPodSpec" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              image: {{ include "semserver.image" . }}
              imagePullPolicy: {{ .Values.image.pullPolicy }}
              command: [semctl]
              args: [backup, /backups, --keep={{ int $backup.keep }}]
              env:
                - {name: SEMSERVER_ADDR, value: {{ include "semserver.host" . }}}
                {{- include "semserver.semctlEnv" . | trim | nindent 16 }}
              resources:
                {{- toYaml $backup.resources | nindent 16 }}
              securityContext:
                {{- include "semserver.containerSecurityContext" . | nindent 16 }}
              volumeMounts:
                - {name: backups, mountPath: /backups}
                - {name: auth, mountPath: /secrets/auth, readOnly: true}
                {{- if .Values.tls.existingSecret }}
                - {name: tls, mountPath: /secrets/tls, readOnly: true}
                {{- end }}
          volumes:
            - name: backups
              persistentVolumeClaim: {claimName: {{ quote $claim }}}
            - name: auth
              secret:
                secretName: {{ include "semserver.secretName" . | quote }}
                items: [{key: password, path: password}]
                defaultMode: 288 # 0440
            {{- with .Values.tls.existingSecret }}
            - name: tls
              secret:
                secretName: {{ quote . }}
                items: [{key: ca.crt, path: ca.crt}]
            {{- end }}
{{- if not $backup.existingClaim }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- toYaml $labels | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
spec:
  accessModes: [ReadWriteOnce]
  {{- with $backup.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests: {storage: {{ quote $backup.size }}}
{{- end }}
{{- if $backup.browse }}
---
# Our image has no shell and no tar, so this pod reads the volume.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- toYaml $podLabels | nindent 4 }}
spec:
  {{- include "semserver.commonPodSpec" . | nindent 2 }}
  terminationGracePeriodSeconds: 1 # as process 1, sleep ignores SIGTERM
  containers:
    - name: browse
      image: {{ $backup.browseImage }}
      command: [sleep, infinity]
      workingDir: /backups
      resources:
        {{- toYaml $backup.resources | nindent 8 }}
      securityContext:
        {{- include "semserver.containerSecurityContext" . | nindent 8 }}
      volumeMounts:
        - {name: backups, mountPath: /backups, readOnly: true}
  volumes:
    - name: backups
      persistentVolumeClaim: {claimName: {{ quote $claim }}}
{{- end }}
{{- end }}
