# Three servers behind an Ingress, and nodes with a Python app.
server: {enabled: true}
registrar:
  replicas: 3
  ingress: {enabled: true, hosts: [tandem.example.com], annotations: {nginx.ingress.kubernetes.io/proxy-read-timeout: "60"}}
  httpRoute: {enabled: true, parentRefs: [{name: public}]}
gateway: {allowOrigins: [https://app.example.com]}
serviceMonitor: {enabled: true}
nodes:
  default:
    image: {repository: registry.example.com/images, tag: "1"}
    apps: ["images:app"]
