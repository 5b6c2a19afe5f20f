replicas: 2
redis: {url: "redis://redis:6379", existingSecret: redis, passwordKey: redis-password}
