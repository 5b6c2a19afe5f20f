serviceMonitor: {enabled: true}
prometheusRule: {enabled: true, disabled: [SemserverPermitHeldTooLong]}
backup: {enabled: true}
zoneSpread: required
service:
  type: LoadBalancer
  annotations: {networking.gke.io/load-balancer-type: Internal}
  loadBalancerSourceRanges: [10.0.0.0/8]
serviceAccount:
  annotations: {example.com/team: platform}
networkPolicy:
  clients:
    - podSelector: {matchLabels: {app: web}}
  monitoring:
    - podSelector: {matchLabels: {app: prometheus}}
config:
  max-semaphores: 2000000
semaphores:
  - match: "llm-*"
    capacity: 100
    lease: 30s
    budget: 2000000/1m
    budget-burst: 3000000
  - match: every-setting
    lease: 30s
    max-lease: 1h
    max-hold: 1h30m
    quarantine: 0
    idle: 10m
    group-limit: 5
    max-waiters: 100
    rate: 10/1s
    rate-burst: 20
