---
# Source: tandem/templates/keys-job.yaml
# The Job must reach the API server, whose address and port differ between clusters.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tandem-keys
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: keys
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "tandem"
      app.kubernetes.io/instance: "tandem"
      app.kubernetes.io/component: keys
  policyTypes: [Egress]
  egress: [{}]

---
# Source: tandem/templates/networkpolicy.yaml
# Nothing comes in but from the pods of this release, and what the policies below add.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tandem
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "tandem"
      app.kubernetes.io/instance: "tandem"
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: "tandem"
              app.kubernetes.io/instance: "tandem"
    - from:
        - podSelector:
            matchLabels:
              tandem-client: "true"
      ports: # They take part in the membership, and connect to nodes directly.
        - {port: 7947}
        - {port: 7947, protocol: UDP}
        - {port: 7949}

---
# Source: tandem/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tandem-node
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: node
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "tandem"
      app.kubernetes.io/instance: "tandem"
      app.kubernetes.io/component: node
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              tandem-client: "true"
      ports:
        - {port: 8080}
    - ports: [{port: 8080}] # It is there for others; networkPolicy.httpFrom says for whom.

---
# Source: tandem/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tandem-registrar
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: registrar
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "tandem"
      app.kubernetes.io/instance: "tandem"
      app.kubernetes.io/component: registrar
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              tandem-client: "true"
      ports:
        - {port: 4222}
        - {port: 8400}
    - ports: [{port: 8400}] # It is there for others; networkPolicy.httpFrom says for whom.

---
# Source: tandem/templates/nodes.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tandem-node
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: node
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: "tandem"
      app.kubernetes.io/instance: "tandem"
      app.kubernetes.io/component: node
      tandem-group: default

---
# Source: tandem/templates/registrar.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tandem-registrar
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: registrar
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: "tandem"
      app.kubernetes.io/instance: "tandem"
      app.kubernetes.io/component: registrar

---
# Source: tandem/templates/keys-job.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tandem-keys
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: keys
automountServiceAccountToken: false

---
# Source: tandem/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "tandem"
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
automountServiceAccountToken: false

---
# Source: tandem/templates/keys-job.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tandem-keys
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: keys
rules:
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [tandem-registrar], verbs: [get]}

---
# Source: tandem/templates/keys-job.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tandem-keys
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: keys
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: tandem-keys}
subjects: [{kind: ServiceAccount, name: tandem-keys}]

---
# Source: tandem/templates/nodes-service.yaml
# The names of nodes in stateful sets, and all nodes for who collects metrics.
apiVersion: v1
kind: Service
metadata:
  name: tandem-nodes
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: node
    tandem-metrics: "true"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/component: node
  ports:
    - {name: http-plain, port: 8080, targetPort: http, appProtocol: http}

---
# Source: tandem/templates/registrar-service.yaml
# For nodes, programs and browsers.
apiVersion: v1
kind: Service
metadata:
  name: tandem-registrar
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: registrar
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/component: registrar
  ports:
    - {name: http, port: 8400, targetPort: http, appProtocol: "https"}
    - {name: nats, port: 4222, targetPort: nats, appProtocol: tcp}

---
# Source: tandem/templates/registrar-service.yaml
# By this name the registrars find each other, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: tandem-registrar-headless
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: registrar
    tandem-metrics: "true"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/component: registrar
  ports:
    - {name: http, port: 8400, targetPort: http, appProtocol: https}
    - {name: gossip, port: 7946, targetPort: gossip, appProtocol: tcp}
    - {name: gossip-udp, port: 7946, targetPort: gossip-udp, protocol: UDP, appProtocol: udp}
    - {name: nats, port: 4222, targetPort: nats, appProtocol: tcp}

---
# Source: tandem/templates/server-service.yaml
# The one port, for people, programs and the machines that join.
apiVersion: v1
kind: Service
metadata:
  name: tandem-server
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: registrar
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/component: registrar
  ports:
    - {name: https, port: 8400, targetPort: http, appProtocol: "https"}


---
# Source: tandem/templates/nodes.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: tandem-node
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: node
spec:
  replicas: 3
  strategy:
    rollingUpdate: {maxSurge: 25%, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: "tandem"
      app.kubernetes.io/instance: "tandem"
      app.kubernetes.io/component: node
      tandem-group: default
  template:
    metadata:
      labels:
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: tandem
        app.kubernetes.io/name: tandem
        app.kubernetes.io/version: 0.8.0
        tandem-gateway: "false"
        tandem-group: default
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tandem-node-state,tmp
    spec:
      serviceAccountName: "tandem"
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 3616
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity: # As a constraint below, it would disable the other one where machines have no zones.
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: "tandem"
                    app.kubernetes.io/instance: "tandem"
                    app.kubernetes.io/component: node
                    tandem-group: default
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "tandem"
              app.kubernetes.io/instance: "tandem"
              app.kubernetes.io/component: node
              tandem-group: default
      containers:
        - name: node
          image: "registry.example.com/images:1"
          imagePullPolicy: IfNotPresent
          command: ["/bin/tandem"]
          args:
            - start
            - --name=$(POD_NAME)
            - --realm=default
            - --join-timeout=2m # They start at the same time.
            - --http=:8080
            - --ring=[$(POD_IP)]:7947
            - --drain-grace=1h
            - --cancel-grace=3s
            - "--actor=echo"
            - "--app=images:app"
          ports:
            - {name: http, containerPort: 8080}
            - {name: ring, containerPort: 7947}
            - {name: ring-udp, containerPort: 7947, protocol: UDP}
            - {name: direct, containerPort: 7949}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: TANDEM_CLUSTER, value: "nats://tandem-registrar:4222"}
            - {name: TANDEM_KEYS, value: /etc/tandem/keys}
            - {name: REGISTRAR_ADDR, value: "https://localhost:8400,https://tandem-registrar:8400"}
            - {name: TANDEM_DIRECT, value: "[$(POD_IP)]:7949"}
            - {name: TANDEM_LOST_AFTER, value: "15m"}
            - {name: TANDEM_NOTES_VOLUME, value: "/var/lib/tandem-node"}
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 1
            failureThreshold: 900
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 3
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          lifecycle:
            preStop: # It still works while all of Kubernetes learns that it will not.
              sleep: {seconds: 5}
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: tandem-node-state, mountPath: "/var/lib/tandem-node"}
            - {name: tmp, mountPath: "/tmp"}
            - {name: keys, mountPath: /etc/tandem/keys, readOnly: true}
      volumes:
        - {name: tandem-node-state, emptyDir: {}}
        - {name: tmp, emptyDir: {}}
        - name: keys
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: "tandem-keys"
                  items:
                    - {key: node, path: node}
                    - {key: node-tokens, path: tokens}
                    - {key: ca.crt, path: ca.crt}

---
# Source: tandem/templates/registrar.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tandem-registrar
  annotations:
    tandem-protocol: "5"
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: registrar
spec:
  serviceName: tandem-registrar-headless
  replicas: 3
  podManagementPolicy: Parallel # One alone of several is not ready.
  selector:
    matchLabels:
      app.kubernetes.io/name: "tandem"
      app.kubernetes.io/instance: "tandem"
      app.kubernetes.io/component: registrar
  template:
    metadata:
      labels:
        app.kubernetes.io/component: registrar
        app.kubernetes.io/instance: tandem
        app.kubernetes.io/name: tandem
        app.kubernetes.io/version: 0.8.0
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: state,tmp
    spec:
      serviceAccountName: "tandem"
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 3623
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity: # As a constraint below, it would disable the other one where machines have no zones.
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: "tandem"
                    app.kubernetes.io/instance: "tandem"
                    app.kubernetes.io/component: registrar
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "tandem"
              app.kubernetes.io/instance: "tandem"
              app.kubernetes.io/component: registrar
      containers:
        - name: registrar
          image: "ghcr.io/tandem-actors/tandem:0.8.0"
          imagePullPolicy: IfNotPresent
          command: [/bin/tandem]
          args:
            - server
            - --name=$(POD_NAME)
            - --keys-from=/etc/tandem/keys
            - --peers=tandem-registrar-headless
            - --voters=3
            - --front=tandem.example.com:443
            - --certificate-names=$(POD_NAME).tandem-registrar-headless,tandem-registrar,tandem-registrar.prod,tandem-registrar.prod.svc,tandem-server,tandem-server.prod,tandem-server.prod.svc
            - --join-timeout=2m
            - --drain-grace=1h
            - "--allow-origin=https://app.example.com"
            - --http=:8400
            - --gossip=:7946
            - --ring=:7947
            - --advertise=$(POD_IP)
            - --nats-listen=:4222
            - --nats-cluster-port=6222
          ports:
            - {name: http, containerPort: 8400}
            - {name: gossip, containerPort: 7946}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            - {name: ring, containerPort: 7947}
            - {name: ring-udp, containerPort: 7947, protocol: UDP}
            - {name: nats, containerPort: 4222}
            - {name: nats-cluster, containerPort: 6222}
            - {name: direct, containerPort: 7949}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: TANDEM_CLUSTER, value: "nats://tandem-registrar:4222"}
            - {name: TANDEM_KEYS, value: /etc/tandem/keys}
            - {name: REGISTRAR_ADDR, value: "https://localhost:8400,https://tandem-registrar:8400"}
            - {name: TANDEM_STATE_DIR, value: /var/lib/tandem}
          startupProbe:
            httpGet: {path: /v1/cluster, port: http, scheme: HTTPS}
            periodSeconds: 1
            failureThreshold: 240
          livenessProbe:
            httpGet: {path: /livez, port: http, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 3
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          lifecycle:
            preStop: # It still works while all of Kubernetes learns that it will not.
              sleep: {seconds: 3}
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: state, mountPath: /var/lib/tandem}
            - {name: tmp, mountPath: "/tmp"}
            - {name: keys, mountPath: /etc/tandem/keys, readOnly: true}
      volumes:
        - {name: tmp, emptyDir: {}}
        - name: keys
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: "tandem-keys"
                  items:
                    - {key: node, path: node}
                    - {key: registrar, path: registrar}
                    - {key: tokens, path: tokens}
                    - {key: ca.crt, path: ca.crt}
                    - {key: ca.key, path: ca.key}
              - secret:
                  name: "tandem-keys"
                  optional: true
                  items:
                    - {key: owners, path: owners}
  volumeClaimTemplates:
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 3Gi

---
# Source: tandem/templates/keys-job.yaml
# Creates the Secret with the keys of the cluster, unless it exists. The other pods wait for that Secret.
apiVersion: batch/v1
kind: Job
metadata:
  name: tandem-keys-d98b31a0
  annotations:
    argocd.argoproj.io/hook: Sync
    argocd.argoproj.io/hook-delete-policy: BeforeHookCreation,HookSucceeded
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: keys
spec:
  activeDeadlineSeconds: 1800
  ttlSecondsAfterFinished: 600
  template:
    metadata:
      labels:
        app.kubernetes.io/component: keys
        app.kubernetes.io/instance: tandem
        app.kubernetes.io/name: tandem
        app.kubernetes.io/version: 0.8.0
        kuma.io/sidecar-injection: disabled
        sidecar.istio.io/inject: "false"
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tmp
        consul.hashicorp.com/connect-inject: "false"
        linkerd.io/inject: disabled
    spec:
      restartPolicy: Never # Failed pods keep their logs.
      serviceAccountName: tandem-keys
      automountServiceAccountToken: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: keys
          image: "ghcr.io/tandem-actors/tandem:0.8.0"
          imagePullPolicy: IfNotPresent
          command: [/bin/registrar, keys, show, /etc/tandem/keys]
          env:
            - name: TANDEM_KEYS_SECRET # The command creates this Secret if the directory has no keys.
              value: "{\"account\":\"/var/run/secrets/kubernetes.io/serviceaccount\",\"metadata\":{\"labels\":{\"app.kubernetes.io/managed-by\":\"Helm\",\"app.kubernetes.io/name\":\"tandem\",\"app.kubernetes.io/version\":\"0.8.0\",\"helm.sh/chart\":\"tandem-0.8.0\"},\"name\":\"tandem-keys\"},\"servers\":\"tandem-registrar\"}"
          volumeMounts:
            - {name: keys, mountPath: /etc/tandem/keys, readOnly: true}
            - {name: tmp, mountPath: /tmp}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
      volumes:
        - {name: tmp, emptyDir: {medium: Memory}}
        - name: keys
          secret:
            secretName: tandem-keys
            optional: true
            defaultMode: 0440
            items: [{key: node, path: node}, {key: registrar, path: registrar}]

---
# Source: tandem/templates/server-service.yaml
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: tandem-server
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-body-size: "0"
    nginx.ingress.kubernetes.io/proxy-read-timeout: "60"
    nginx.ingress.kubernetes.io/proxy-request-buffering: "off"
    nginx.ingress.kubernetes.io/proxy-send-timeout: "3600"
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: registrar
spec:
  rules:
    -
      host: "tandem.example.com"
      http:
        paths:
          - path: /
            pathType: Prefix
            backend: {service: {name: tandem-server, port: {number: 8400}}}

---
# Source: tandem/templates/server-service.yaml
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: tandem-server
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: registrar
spec:
  parentRefs:
    - name: public
  rules:
    - backendRefs: [{name: tandem-server, port: 8400}]
      timeouts: {"request":"0s"}

---
# Source: tandem/templates/servicemonitor.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: tandem
  labels:
    app.kubernetes.io/instance: tandem
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: tandem
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: tandem-0.8.0
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: "tandem"
      app.kubernetes.io/instance: "tandem"
      tandem-metrics: "true"
  endpoints:
    - port: http
      path: /metrics
      authorization: {credentials: {name: tandem-keys, key: metrics-token}}
      scheme: https
      tlsConfig: {ca: {secret: {name: tandem-keys, key: ca.crt}}, serverName: tandem-registrar}
    - port: http-plain
      path: /metrics
      authorization: {credentials: {name: tandem-keys, key: metrics-token}}
    - port: http
      path: /gateway/metrics
      authorization: {credentials: {name: tandem-keys, key: metrics-token}}
      scheme: https
      tlsConfig: {ca: {secret: {name: tandem-keys, key: ca.crt}}, serverName: tandem-registrar}
      relabelings: [{action: replace, targetLabel: endpoint, replacement: gateway}] # Otherwise both pages would have one series up.
---
# Source: tandem/templates/tests/context.yaml
# `helm test` asks the registrars whether all is well. Then it joins the cluster as a node, opens a context with an actor
# that runs in another pod, and gets back what it sent.
apiVersion: v1
kind: Pod
metadata:
  name: tandem-test
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: test
spec:
  restartPolicy: Never
  serviceAccountName: "tandem"
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    fsGroup: 65532
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  volumes:
    - {name: tmp, emptyDir: {}}
    - name: keys
      projected:
        defaultMode: 0440
        sources:
          - secret:
              name: "tandem-keys"
              items:
                - {key: node, path: node}
                - {key: node-tokens, path: tokens}
                - {key: ca.crt, path: ca.crt}
  initContainers:
    - name: registrars
      args:
        - /bin/registrar
        - check
        - --registrar=https://tandem-registrar-0.tandem-registrar-headless:8400,https://tandem-registrar-1.tandem-registrar-headless:8400,https://tandem-registrar-2.tandem-registrar-headless:8400
        - --timeout=10s
      image: "ghcr.io/tandem-actors/tandem:0.8.0"
      imagePullPolicy: IfNotPresent
      env:
        - {name: TANDEM_CLUSTER, value: "nats://tandem-registrar:4222"}
        - {name: TANDEM_KEYS, value: /etc/tandem/keys}
        - {name: REGISTRAR_ADDR, value: "https://localhost:8400,https://tandem-registrar:8400"}
      volumeMounts:
        - {name: tmp, mountPath: "/tmp"}
        - {name: keys, mountPath: /etc/tandem/keys, readOnly: true}
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {memory: 128Mi}
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true
  containers:
    - name: context
      args:
        - /bin/node
        - exec
        - echo
        - --realm=default
        - --timeout=10s
        - '--json="a context works across pods"'
      image: "ghcr.io/tandem-actors/tandem:0.8.0"
      imagePullPolicy: IfNotPresent
      env:
        - {name: TANDEM_CLUSTER, value: "nats://tandem-registrar:4222"}
        - {name: TANDEM_KEYS, value: /etc/tandem/keys}
        - {name: REGISTRAR_ADDR, value: "https://localhost:8400,https://tandem-registrar:8400"}
      volumeMounts:
        - {name: tmp, mountPath: "/tmp"}
        - {name: keys, mountPath: /etc/tandem/keys, readOnly: true}
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {memory: 128Mi}
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true

