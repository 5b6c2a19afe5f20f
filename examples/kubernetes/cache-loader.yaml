# 121 pods load their caches from one database, eight at a time. If a pod crashes, its permit is released
# when its lease expires.
#
# Add semctl, a static binary, to the application image:
#
#   COPY --from=semserver /usr/local/bin/semctl /usr/local/bin/semctl
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: 121
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      initContainers:
        - name: load-cache
          image: web
          command: [sh, -c]
          args:
            - |
              semctl run --sem cache-loader --capacity 8 --wait 30m --lease 30s --label "$POD_NAME" \
                -- /app/load-cache /cache
              status=$?
              # 69 means that semserver is unavailable. Start with an empty cache in that case.
              [ $status -ne 69 ] || exit 0
              exit $status
          env:
            - name: SEMSERVER_ADDR
              value: semserver:7360
            - name: SEMSERVER_PASSWORD
              valueFrom:
                secretKeyRef: {name: semserver, key: password}
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
          volumeMounts:
            - {name: cache, mountPath: /cache}
      containers:
        - name: web
          image: web
          ports:
            - containerPort: 8080
          volumeMounts:
            - {name: cache, mountPath: /cache}
      volumes:
        - name: cache
          emptyDir: {}
