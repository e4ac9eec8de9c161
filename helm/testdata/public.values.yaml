# The gateway and the dashboard, seen from outside of the cluster.
gateway:
  allowOrigins: [https://app.example.com, "http://[::1]:8000"]
  service: {type: LoadBalancer, annotations: {a: b}}
  ingress: {enabled: true, className: nginx, annotations: {c: d}, hosts: [tandem.example.com], tls: [{secretName: tls, hosts: [tandem.example.com]}]}
registrar:
  dashboardURL: https://dashboard.example.com
  ingress: {enabled: true}
  httpRoute: {enabled: true, parentRefs: [{name: public, namespace: infra}], hostnames: [dashboard.example.com]}
