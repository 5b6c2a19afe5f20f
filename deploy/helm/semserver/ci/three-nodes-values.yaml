serviceMonitor: {enabled: true}
config:
  max-semaphores: 2000000
  cluster-commands: "yes"
