# Number of servers: 1, 3 or 5 in cluster mode, any number in Redis mode.
# Before you change it in cluster mode, read "Scale" in docs/operation/runbooks.md.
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
  # With acl: the user as which semctl logs in, in the servers' pods and for backups. It needs +@all.
  # Put its password into the key "password" of existingSecret.
  user: ""
  # Secret with a second "password" that the servers accept. See "Change the password" in docs/operation/runbooks.md.
  oldSecret: ""

metrics:
  # Secret with the keys "username" and "password", for Prometheus. It is generated like the clients' password by default.
  # The username must be "metrics", which can only read. With auth.acl, name a user with the rules %R~* +sem.info +sem.groups instead.
  existingSecret: ""

peers:
  # Secret with the key "cluster-secret" (at least 32 characters), generated like the password by default.
  # Keep it from clients. To change it, see "Change the cluster secret" in docs/operation/runbooks.md.
  existingSecret: ""

tls:
  # Secret of type kubernetes.io/tls, which enables TLS on port 7360 and HTTPS on port 7363.
  # The certificate must name SERVICE.NAMESPACE.svc and, in cluster mode, *.SERVICE-peers.NAMESPACE.svc.
  # semctl in the pods, the backup job and Prometheus trust the key "ca.crt".
  existingSecret: ""

redis:
  # A URL such as redis://redis:6379 selects Redis mode. Leave the password out.
  # Changing the mode of an installed release loses all semaphores and permits.
  url: ""
  # Secret and key with the Redis password.
  existingSecret: ""
  passwordKey: password

# Other server settings, such as `max-lease: 2h`. See docs/reference/configuration.md. Quote "yes" and "no".
# Helm rejects unknown settings, those of the other mode, and those that the chart sets itself, such as `join`.
config: {}

# Settings for the semaphores that are created on first use. The first entry whose glob matches applies.
# See "Settings at first use" in docs/guides/settings-file.md.
semaphores: []
#  - match: "llm-*"
#    capacity: 100
#    rate: 950/1m
#    group-limit: 10

# Only for "Recover from a lost quorum" in docs/operation/runbooks.md.
recoverSingle: ""

service:
  type: ClusterIP
  annotations: {}
  loadBalancerSourceRanges: []

# Only the servers can reach each other's peer port. The policy does not restrict outgoing connections.
networkPolicy:
  enabled: true
  # Who can reach the ports for clients and HTTP, as entries of a NetworkPolicy's "from". Default: everyone.
  clients: []
  #  - podSelector: {matchLabels: {semserver-client: "true"}}
  # Who else can reach the HTTP ports.
  monitoring: []
  #  - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}

# The pods do not use the Kubernetes API, so the account has no role and no token.
serviceAccount:
  create: true
  name: "" # default: the name of the Service, or "default" without create
  annotations: {}

# The volume of each node in cluster mode. To change the size later, see "Grow the volumes" in docs/operation/runbooks.md.
persistence:
  size: 2Gi
  storageClass: "" # default: the cluster's default class

# A CronJob that writes backups to a volume, in cluster mode. See "Schedule backups" in docs/operation/runbooks.md.
backup:
  enabled: false
  schedule: "0 * * * *"
  keep: 48
  # The volume. Many storage classes bind it only for the first job, and `helm --wait` waits for that.
  size: 10Gi
  storageClass: "" # prefer one that does not fail together with the nodes' volumes
  existingClaim: ""
  # Suspend the backups, and start a pod of browseImage from which you can copy them.
  browse: false
  browseImage: busybox:1.37
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 256Mi}
  podAnnotations: {}
  podLabels: {}

# Requires the Prometheus Operator. The job is named NAMESPACE/SERVICE.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
  tlsConfig: {} # default: trust "ca.crt" of tls.existingSecret, and expect the name SERVICE.NAMESPACE.svc

# The alerts of docs/operation/monitoring.md, for the metrics of serviceMonitor.
prometheusRule:
  enabled: false
  labels: {}
  disabled: [] # names of alerts, such as SemserverPermitHeldTooLong

# The server reads its memory limit. A quarter of it is the default of max-memory, so 1Gi is enough for about 800,000
# holders in cluster mode. See "Memory" in docs/operation/cluster.md.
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

# Whether an even spread over zones is "preferred" or "required". A pod stays in the zone of its first volume.
zoneSpread: preferred
affinity: {} # default: prefer a different machine for each server
nodeSelector: {}
tolerations: []
topologySpreadConstraints: [] # replaces zoneSpread
priorityClassName: ""
podAnnotations: {}
podLabels: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
