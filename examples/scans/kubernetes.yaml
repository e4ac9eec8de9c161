# Equal copies of scans as a plain Deployment, without volumes. Put in your image, and make the Secret first:
#
#   kubectl create secret generic scans --from-literal TANDEM_SECRET=$(openssl rand -hex 32) \
#     --from-literal TANDEM_DATABASE=postgres://…
#   kubectl apply --filename kubernetes.yaml
apiVersion: apps/v1
kind: Deployment
metadata: {name: scans}
spec:
  replicas: 3
  selector: {matchLabels: {app: scans}}
  template:
    metadata: {labels: {app: scans}}
    spec:
      terminationGracePeriodSeconds: 55 # The pause below, plus the drain grace, plus 20 seconds.
      containers:
        - name: scans
          image: registry.example.com/scans:1
          envFrom: [{secretRef: {name: scans}}]
          env: [{name: TANDEM_HTTP, value: ":8401"}] # For the probe.
          readinessProbe: {httpGet: {path: /readyz, port: 8401}, periodSeconds: 1}
          lifecycle:
            preStop: {sleep: {seconds: 5}} # It still works while all of Kubernetes learns that it will not.
          securityContext: {readOnlyRootFilesystem: true, runAsUser: 65532}
---
apiVersion: v1
kind: Service
metadata: {name: scans}
spec:
  selector: {app: scans}
  ports: [{port: 8080}]
