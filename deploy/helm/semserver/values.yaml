# Number of servers: 1, 3 or 5 in cluster mode, any number in Redis mode.
# Before you change it in cluster mode, read "Scale a cluster" in docs/install.md.
replicas: 3

image:
  repository: ghcr.io/semserver/semserver
  tag: "" # default: the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

auth:
  # Secret with the key "password".
  # By default, the chart generates one. Set this with Argo CD or `helm template`, which would generate new values every time.
  existingSecret: ""
  # Read users from the key "users.acl" of existingSecret, instead of "password".
  acl: false

peers:
  # Secret with the key "cluster-secret" (at least 32 characters), generated like the password by default.
  # Keep it from clients. If its value changes, restart all pods together.
  existingSecret: ""

tls:
  # Secret of type kubernetes.io/tls, which enables TLS on port 7360 and HTTPS on port 7363.
  # The certificate must name SERVICE.NAMESPACE.svc and, in cluster mode, *.SERVICE-peers.NAMESPACE.svc.
  existingSecret: ""

redis:
  # A URL such as redis://redis:6379 selects Redis mode. Leave the password out.
  # Changing the mode of an installed release loses all semaphores and permits.
  url: ""
  # Secret and key with the Redis password.
  existingSecret: ""
  passwordKey: password

# Other server settings, such as `max-lease: 2h`. See docs/configuration.md. Quote "yes" and "no".
config: {}

# The volume of each node in cluster mode.
persistence:
  size: 2Gi
  storageClass: "" # default: the cluster's default class

# Requires the Prometheus Operator. Prometheus logs in with the clients' password, which must not contain a colon.
# To limit its access, use auth.acl with a read-only user, and add the key "metrics-token" (USER:PASSWORD) to auth.existingSecret.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
  tlsConfig: {} # default: trust "ca.crt" of tls.existingSecret, and expect the name SERVICE.NAMESPACE.svc

# The server reads its memory limit. A quarter of it is the default of max-memory, so 1Gi is enough for about 800,000
# holders. See "Memory" in docs/operation.md.
resources:
  requests: {cpu: 100m, memory: 256Mi}
  limits: {memory: 1Gi}

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

affinity: {} # default: prefer a different machine for each server
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
