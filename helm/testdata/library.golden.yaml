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
# Source: tandem/templates/handover.yaml
# By this name the registrar finds each handover pod, also one that is stopping.
apiVersion: v1
kind: Service
metadata:
  name: tandem-handover
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: handover
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/component: handover
  ports:
    - {name: tcp-handover, port: 7948, appProtocol: tcp}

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
  publishNotReadyAddresses: true # There is no other to go to, and after a restart nodes must be back within seconds.
  selector:
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/component: registrar
  ports:
    - {name: http, port: 8400, targetPort: http, appProtocol: "http"}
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
    - {name: http, port: 8400, targetPort: http, appProtocol: http}
    - {name: gossip, port: 7946, targetPort: gossip, appProtocol: tcp}
    - {name: gossip-udp, port: 7946, targetPort: gossip-udp, protocol: UDP, appProtocol: udp}
    - {name: nats, port: 4222, targetPort: nats, appProtocol: tcp}


---
# Source: tandem/templates/handover.yaml
# Holds the history and the queue while the pod of the only registrar is replaced.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: tandem-handover
  labels:
    helm.sh/chart: tandem-0.8.0
    app.kubernetes.io/name: "tandem"
    app.kubernetes.io/instance: "tandem"
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: handover
spec:
  replicas: 1
  minReadySeconds: 2 # In place of a probe: the pod listens within that time.
  strategy: # An update replaces the registrar at the same time, so one pod must always be there.
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: "tandem"
      app.kubernetes.io/instance: "tandem"
      app.kubernetes.io/component: handover
  template:
    metadata:
      labels:
        app.kubernetes.io/component: handover
        app.kubernetes.io/instance: tandem
        app.kubernetes.io/name: tandem
        app.kubernetes.io/version: 0.8.0
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tmp
    spec:
      serviceAccountName: "default"
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 900
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: registrar
                  app.kubernetes.io/instance: tandem
                  app.kubernetes.io/name: tandem
              topologyKey: kubernetes.io/hostname
            weight: 100
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "tandem"
              app.kubernetes.io/instance: "tandem"
              app.kubernetes.io/component: handover
      containers:
        - name: handover
          image: "ghcr.io/tandem-actors/tandem:0.8.0"
          imagePullPolicy: IfNotPresent
          command: [/bin/registrar]
          args:
            - serve
            - --state-dir=/tmp/handover
            - --insecure
          env:
            - {name: TANDEM_HANDOVER_SERVER, value: ":7948"}
            - {name: TANDEM_HANDOVER, value: "tandem-handover:7948"}
          ports:
            - {name: handover, containerPort: 7948}
          resources:
            limits:
              memory: 128Mi
            requests:
              cpu: 10m
              memory: 32Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: tmp, emptyDir: {}}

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
  replicas: 1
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
      serviceAccountName: "default"
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 183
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
            - --nats-listen=:4222
            - --state-dir=/var/lib/tandem
            - --insecure
          ports:
            - {name: http, containerPort: 8400}
            - {name: gossip, containerPort: 7946}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            - {name: ring, containerPort: 7947}
            - {name: ring-udp, containerPort: 7947, protocol: UDP}
            - {name: nats, containerPort: 4222}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: TANDEM_CLUSTER, value: "nats://tandem-registrar:4222"}
            - {name: TANDEM_VOTERS, value: "1"}
            - {name: TANDEM_STATE_TEMPORARY, value: "true"}
            - {name: TANDEM_HANDOVER, value: "tandem-handover:7948"}
            - {name: TANDEM_DASHBOARD_URL, value: "off"}
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 1
            failureThreshold: 240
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
            - {name: tmp, mountPath: "/tmp"}
      volumes:
        - {name: state, emptyDir: {}} # What a registrar that crashed knew; a new pod asks the others.
        - {name: tmp, emptyDir: {}}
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
  serviceAccountName: "default"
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
  containers: # No node runs the actor echo, which would show more.
    - name: registrars
      args:
        - /bin/registrar
        - check
        - --registrar=http://tandem-registrar-0.tandem-registrar-headless:8400
        - --timeout=10s
      image: "ghcr.io/tandem-actors/tandem:0.8.0"
      imagePullPolicy: IfNotPresent
      env:
        - {name: TANDEM_CLUSTER, value: "nats://tandem-registrar:4222"}
      volumeMounts:
        - {name: tmp, mountPath: "/tmp"}
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {memory: 128Mi}
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true

