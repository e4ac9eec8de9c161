# Several registrars link their NATS and keep the history on volumes; the operator collects metrics.
registrar: {replicas: 3, history: {age: 90d, size: 8GiB}, persistence: {enabled: true, size: 10Gi, storageClass: fast}}
serviceMonitor: {enabled: true, interval: 30s, labels: {release: prometheus}}
