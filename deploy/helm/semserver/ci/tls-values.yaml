replicas: 1
auth: {existingSecret: users, acl: true}
tls: {existingSecret: certificate}
serviceMonitor: {enabled: true}
