# A single semserver with a persistent volume. Create its password first:
#
#   kubectl create secret generic semserver --from-literal=password="$(head -c 24 /dev/urandom | base64)"
apiVersion: v1
kind: Service
metadata:
  name: semserver
spec:
  selector: {app: semserver}
  ports:
    - {name: clients, port: 7360}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: semserver
spec:
  serviceName: semserver
  replicas: 1
  selector:
    matchLabels: {app: semserver}
  template:
    metadata:
      labels: {app: semserver}
    spec:
      terminationGracePeriodSeconds: 20
      securityContext: {fsGroup: 65532}
      containers:
        - name: semserver
          image: semserver
          env:
            - {name: SEMSERVER_PASSWORD_FILE, value: /secret/password}
          ports:
            - {name: clients, containerPort: 7360}
            - {name: http, containerPort: 7362}
          readinessProbe:
            httpGet: {path: /readyz, port: http}
          livenessProbe:
            httpGet: {path: /livez, port: http}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secret, mountPath: /secret, readOnly: true}
      volumes:
        - name: secret
          secret: {secretName: semserver}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
