replicas: 1
auth: {existingSecret: users, acl: true, user: operator}
metrics: {existingSecret: prometheus}
tls: {existingSecret: certificate}
serviceMonitor: {enabled: true}
backup: {enabled: true, browse: true}
serviceAccount: {create: false}
