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
  policyTypes: [Ingress, Egress]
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
        - podSelector:
            matchLabels:
              app: x
      ports: # They take part in the membership, and connect to nodes directly.
        - {port: 7947}
        - {port: 7947, protocol: UDP}
        - {port: 7949}
  egress:
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: "tandem"
              app.kubernetes.io/instance: "tandem"
        - podSelector:
            matchLabels:
              tandem-client: "true"
        - podSelector:
            matchLabels:
              app: x
    - ports: # DNS, wherever it is; in OpenShift its pods have the second port.
        - {port: 53, protocol: UDP}
        - {port: 53}
        - {port: 5353, protocol: UDP}
        - {port: 5353}
    - ports:
      - port: 4222
      to:
      - namespaceSelector:
          matchLabels:
            kubernetes.io/metadata.name: nats
    - ports:
      - port: 5432
      to:
      - podSelector:
          matchLabels:
            app: postgres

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
        - podSelector:
            matchLabels:
              app: x
      ports:
        - {port: 8080}
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports: [{port: 8080}]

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
        - podSelector:
            matchLabels:
              app: x
      ports:
        - {port: 8400}
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports: [{port: 8400}]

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
    - {name: http, port: 8080, targetPort: http, appProtocol: http}

---
# Source: tandem/templates/nodes-service.yaml
# The cluster's actors by HTTP, for programs in any language.
apiVersion: v1
kind: Service
metadata:
  name: tandem-gateway
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: gateway
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/component: node
    tandem-gateway: "true"
  ports:
    - {name: http, port: 8080, targetPort: http, appProtocol: "http"}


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
    - {name: http, port: 8400, targetPort: http, appProtocol: "http"}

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
    - {name: http, port: 8400, targetPort: http, appProtocol: http}
    - {name: gossip, port: 7946, targetPort: gossip, appProtocol: tcp}
    - {name: gossip-udp, port: 7946, targetPort: gossip-udp, protocol: UDP, appProtocol: udp}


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
        tandem-gateway: "true"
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
          image: "ghcr.io/tandem-actors/tandem:0.8.0"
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
            - {name: TANDEM_CLUSTER, value: "nats://nats.nats.svc:4222"}
            - {name: TANDEM_KEYS, value: /etc/tandem/keys}
            - {name: TANDEM_NATS_CREDS, value: /etc/tandem/nats/nats.creds}
            - {name: TANDEM_DIRECT, value: "[$(POD_IP)]:7949"}
            - {name: TANDEM_LOST_AFTER, value: "15m"}
            - {name: TANDEM_NOTES_VOLUME, value: "/var/lib/tandem-node"}
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 1
            failureThreshold: 60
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
            - {name: nats, mountPath: /etc/tandem/nats, readOnly: true}
      volumes:
        - {name: tandem-node-state, emptyDir: {}}
        - {name: tmp, emptyDir: {}}
        - name: keys
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: "my-keys"
                  items:
                    - {key: node, path: node}
                    - {key: tokens, path: tokens}
        - name: nats
          secret:
            secretName: "my-nats"
            defaultMode: 0440
            items: [{key: "nats.creds", path: nats.creds}]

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
      terminationGracePeriodSeconds: 13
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
          command: [/bin/registrar]
          args:
            - serve
            - --name=$(POD_NAME)
            - --realm=default
            - --http=:8400
            - --gossip=:7946
            - --ring=:7947
            - --advertise=$(POD_IP)
            - --join=tandem-registrar-headless:7946 # All of them, as DNS knows them.
            - "--nats=nats://nats.nats.svc:4222"
            - --state-dir=/var/lib/tandem
            - --database-file=/etc/tandem/database/uri
          ports:
            - {name: http, containerPort: 8400}
            - {name: gossip, containerPort: 7946}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            - {name: ring, containerPort: 7947}
            - {name: ring-udp, containerPort: 7947, protocol: UDP}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: TANDEM_CLUSTER, value: "nats://nats.nats.svc:4222"}
            - {name: TANDEM_KEYS, value: /etc/tandem/keys}
            - {name: TANDEM_NATS_CREDS, value: /etc/tandem/nats/nats.creds}
            - {name: TANDEM_VOTERS, value: "3"}
            - {name: TANDEM_STATE_TEMPORARY, value: "true"}
            - {name: TANDEM_DASHBOARD_URL, value: "off"}
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 1
            failureThreshold: 60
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
            - {name: database, mountPath: /etc/tandem/database, readOnly: true}
            - {name: tmp, mountPath: "/tmp"}
            - {name: keys, mountPath: /etc/tandem/keys, readOnly: true}
            - {name: nats, mountPath: /etc/tandem/nats, readOnly: true}
      volumes:
        - {name: state, emptyDir: {}} # What a registrar that crashed knew; a new pod asks the others.
        - {name: database, secret: {secretName: "my-database", defaultMode: 0440}}
        - {name: tmp, emptyDir: {}}
        - name: keys
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: "my-keys"
                  items:
                    - {key: node, path: node}
                    - {key: registrar, path: registrar}
                    - {key: tokens, path: tokens}
        - name: nats
          secret:
            secretName: "my-nats"
            defaultMode: 0440
            items: [{key: "nats.creds", path: nats.creds}]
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
              name: "my-keys"
              items:
                - {key: node, path: node}
                - {key: tokens, path: tokens}
    - name: nats
      secret:
        secretName: "my-nats"
        defaultMode: 0440
        items: [{key: "nats.creds", path: nats.creds}]
  initContainers:
    - name: registrars
      args:
        - /bin/registrar
        - check
        - --registrar=http://tandem-registrar-0.tandem-registrar-headless:8400,http://tandem-registrar-1.tandem-registrar-headless:8400,http://tandem-registrar-2.tandem-registrar-headless:8400
        - --timeout=10s
      image: "ghcr.io/tandem-actors/tandem:0.8.0"
      imagePullPolicy: IfNotPresent
      env:
        - {name: TANDEM_CLUSTER, value: "nats://nats.nats.svc:4222"}
        - {name: TANDEM_KEYS, value: /etc/tandem/keys}
        - {name: TANDEM_NATS_CREDS, value: /etc/tandem/nats/nats.creds}
      volumeMounts:
        - {name: tmp, mountPath: "/tmp"}
        - {name: keys, mountPath: /etc/tandem/keys, readOnly: true}
        - {name: nats, mountPath: /etc/tandem/nats, readOnly: true}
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
        - {name: TANDEM_CLUSTER, value: "nats://nats.nats.svc:4222"}
        - {name: TANDEM_KEYS, value: /etc/tandem/keys}
        - {name: TANDEM_NATS_CREDS, value: /etc/tandem/nats/nats.creds}
      volumeMounts:
        - {name: tmp, mountPath: "/tmp"}
        - {name: keys, mountPath: /etc/tandem/keys, readOnly: true}
        - {name: nats, mountPath: /etc/tandem/nats, readOnly: true}
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {memory: 128Mi}
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true

