# 121 pods load their caches from one database, eight at a time. Each holds a permit until it is ready.
# docs/guides/guard-a-job.md explains the flags.
#
# Add semctl, a static binary, to the application's image:
#
#   COPY --from=semserver /usr/local/bin/semctl /usr/local/bin/semctl
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: 121
  progressDeadlineSeconds: 2400 # as long as the startup probe
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      containers:
        - name: web
          image: web
          command:
            - semctl
            - run
            - --sem=web-start
            - --capacity=8
            - --wait=30m
            - --lease=2m
            - --until-ready=http://127.0.0.1:8080/ready
            - --
            - /app/web
          startupProbe:
            httpGet: {path: /ready, port: 8080}
            periodSeconds: 5
            failureThreshold: 480 # 40 minutes: 30 in the queue, and 10 to get ready
          readinessProbe:
            httpGet: {path: /ready, port: 8080}
          ports:
            - containerPort: 8080
          env:
            - name: SEMSERVER_ADDR
              value: semserver:7360
            - name: SEMSERVER_PASSWORD
              valueFrom:
                secretKeyRef: {name: semserver, key: password}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
