# A web server that adds a line to a persistent volume at each start, and serves it at a public address.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: hello }
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 1Gi } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: hello }
spec:
  # The old pod must release the volume before its successor can have it.
  strategy: { type: Recreate }
  selector: { matchLabels: { app: hello } }
  template:
    metadata: { labels: { app: hello } }
    spec:
      securityContext: { runAsUser: 1000, fsGroup: 1000 }
      containers:
        - name: web
          image: busybox:1.37
          command: [sh, -c, 'echo "Hello from $HOSTNAME" >>/data/index.html; trap exit TERM; httpd -f -p 8080 -h /data & wait']
          readinessProbe: { tcpSocket: { port: 8080 } }
          volumeMounts: [{ name: data, mountPath: /data }]
      volumes:
        - name: data
          persistentVolumeClaim: { claimName: hello }
---
apiVersion: v1
kind: Service
metadata: { name: hello }
spec:
  type: LoadBalancer
  selector: { app: hello }
  ports: [{ port: 80, targetPort: 8080 }]
