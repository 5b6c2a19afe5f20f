# 20 pods share a vendor's limit of five concurrent requests. The application only changes its base URL.
# If the vendor answers 429, all pods pause. Sidecars need Kubernetes 1.29 or later.
# No image is published yet, so replace the image of the sidecar by one that you have built with `make image`.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker
spec:
  replicas: 20
  selector:
    matchLabels: {app: worker}
  template:
    metadata:
      labels: {app: worker}
    spec:
      initContainers:
        - name: limit
          image: ghcr.io/semserver/semserver
          restartPolicy: Always # makes it a sidecar
          command: [semctl, proxy]
          args:
            - --upstream=https://api.example.com
            - --sem=vendor
            - --capacity=5
            - --pause-on-429=semaphore
            - --metrics-listen=:9090
          env:
            - name: SEMSERVER_ADDR
              value: semserver:7360
            - name: SEMSERVER_PASSWORD
              valueFrom:
                secretKeyRef: {name: semserver, key: password}
          ports:
            - {name: metrics, containerPort: 9090}
          # The application starts when the proxy listens. There is no readiness probe, because an outage of
          # semserver should fail the calls to the vendor, and not take the whole pod out of service.
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 1
            failureThreshold: 30
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            timeoutSeconds: 5
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
      containers:
        - name: worker
          image: worker
          env:
            - name: VENDOR_BASE_URL
              value: http://127.0.0.1:8080
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
