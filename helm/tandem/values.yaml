# Values of the Tandem chart. values.schema.json rejects names that are not here. README.md is made from these
# comments.

# Replaces the chart's name in the names of objects.
nameOverride: ""
# Replaces the prefix "RELEASE-tandem" in the names of objects. It starts with a letter; lower-case letters, digits
# and dashes may follow.
fullnameOverride: ""
# Extra labels for every object and every pod.
commonLabels: {}
# Extra annotations for every object and every pod.
commonAnnotations: {}
# More objects to install with the release, such as a ConfigMap or a RoleBinding. An object is installed as it is. A
# text is a template, which may use `{{ .Release.Name }}`.
extraObjects: []
# [Changes to the chart's objects](#patching-objects), for fields that have no value here.
patches: []

image:
  # Where the image is. It has `tandem`, and its links `registrar` and `node`. No image is published yet; see above for how
  # to build and load one. If this ends with a tag or a digest, leave `tag` empty.
  repository: ghcr.io/tandem-actors/tandem
  # A tag, a digest like `sha256:6f34…`, or both as `TAG@DIGEST`. If empty, the chart's appVersion.
  tag: ""
  # IfNotPresent, Always or Never.
  pullPolicy: IfNotPresent
  # Secrets for a private registry: `[{name: my-secret}]`.
  pullSecrets: []

# Servers in place of plain registrars. The values under `registrar` apply to them.
server:
  # Run `tandem server`: with TLS, volumes, tokens that you can revoke, and one port for people and for machines that join.
  # To turn it on in an installed release, follow [these steps](../../docs/kubernetes-servers.md).
  enabled: false
  # HOST or HOST:PORT at which people and machines reach the service FULLNAME-server. The default port is that of
  # `nodePort`, 443 behind an Ingress or HTTPRoute, or else registrar.service.port. If empty, the first host of the Ingress or HTTPRoute with the port 443, or else the name of that service.
  address: ""
  # The port of that service on each machine, if registrar.service.type is NodePort. If 0, Kubernetes chooses one.
  nodePort: 0
  # How long a stopping server waits for the calls through its gateway. The rest is canceled. Runs go on.
  drainGrace: 1h
  traefik:
    # Create the ServersTransport that an Ingress needs [behind Traefik](#behind-traefik).
    enabled: false
  backendTLSPolicy:
    # Create the BackendTLSPolicy that an HTTPRoute needs [behind the Gateway API](#behind-the-gateway-api).
    enabled: false
    # A ConfigMap with a copy of the cluster's ca.crt. If empty, the Gateway reads ca.crt from the Secret of the keys.
    caConfigMap: ""

# Name of the cluster. Clusters with different realms can share a NATS server without seeing each other. Lower-case
# letters, digits and dashes.
realm: default

keys:
  # A Secret with the files that `tandem keys new` makes: node, registrar and tokens. Servers need
  # [three more](#your-own-keys). If empty, the chart creates the Secret FULLNAME-keys once; upgrades and rollbacks do not
  # change it.
  existingSecret: ""
  # [What creates that Secret](../../docs/gitops.md#how-the-keys-are-created): `hook` or `job`. Choose `job` under Argo CD or
  # `helm template`, and if Helm runs no hooks. If empty, the chart uses the Job only for servers that such a tool renders.
  creator: ""
  # The image of that Job, with its tag. If empty, `image`.
  image: ""

# Encryption of NATS and HTTP. Without TLS, anyone who can listen on the pods' network can read messages and tokens.
tls:
  # A Secret with tls.crt, tls.key and ca.crt. The certificate must be valid for localhost, FULLNAME-registrar,
  # `*.FULLNAME-registrar-headless` and FULLNAME-gateway. An Ingress then needs annotations that make it use HTTPS for
  # the services, and an HTTPRoute needs a BackendTLSPolicy.
  secret: ""
  # Instead of a Secret, the cert-manager issuer that creates it: `{name: my-ca, kind: ClusterIssuer}`.
  issuerRef: {}

# Run without keys. Anyone who can connect can then register, call and cancel actors, so keep networkPolicy enabled.
insecure: false

nats:
  # URL of an existing NATS server, like `nats://nats.nats.svc:4222`, or several separated by commas. If empty, the
  # registrars run their own. Do not put a password here, because anyone who can list pods can read it. With `tls`,
  # the URL must begin with `tls://`, and the authority in ca.crt must have signed the certificate of the server.
  url: ""
  credentials:
    # A Secret with a credentials file for that NATS.
    secret: ""
    # Which of its keys holds the file.
    key: nats.creds

registrar:
  # Number of registrars: 1, or 3 to 9 for high availability. Two are not allowed, because neither could tell whether
  # the other one died or itself was cut off. Change it with `helm upgrade`, [in steps](#updates).
  replicas: 1
  # How long a stopping registrar still accepts requests, until all of Kubernetes has noticed. Then it has 10 seconds
  # to stop, or 3 minutes with a handover pod. The sum is its terminationGracePeriodSeconds.
  preStopGrace: 3s
  # Bounds of the history of runs and cancels.
  history:
    # How long it is kept, like `12h` or `90d`. If empty, 30 days.
    age: ""
    # How large it may get, like `512MiB`. If empty, 2GiB.
    size: ""
  # A [PostgreSQL database](../../docs/kubernetes.md#postgresql) for the history, the keys and the queue of all registrars.
  database:
    # Name of a Secret with its URL. If empty, each registrar has a file. Stop all registrars before you change that.
    secret: ""
    # Which of its keys holds the URL. All its keys are files in /etc/tandem/database.
    key: uri
  # Deprecated: use servers or volumes instead.
  # Run a [small pod](../../docs/kubernetes.md#the-handover-pod) that holds the history and the queued runs while the
  # registrar's pod is replaced. Only a single registrar without a volume or a database has it.
  handover: true
  # A volume for each registrar. Without volumes or a database, the history and the queued runs outlast updates and
  # restarts of containers, but not the loss of all registrars' machines.
  persistence:
    # Create the volumes. In an installed release that takes some steps, which `helm upgrade` prints. Servers always
    # have them.
    enabled: false
    # Size of each. Make it a little larger than history.size. To raise it later, follow
    # [these steps](../../docs/kubernetes.md#change-the-volumes).
    size: 3Gi
    # Their storage class. If empty, the cluster's default. Volumes that exist keep their class.
    storageClass: ""
  # URL at which users reach the dashboard, like `https://tandem.example.com`. It may have a path. Commands and gateways
  # begin their links to runs and batches with it. If empty, they have no links, unless the registrars are servers.
  dashboardURL: ""
  # Extra arguments for `tandem registrar start`, or for `tandem server`.
  extraArgs: []
  service:
    # Type of the service for programs outside of this release: ClusterIP, NodePort or LoadBalancer. To let programs
    # outside of Kubernetes reach NATS, also name their addresses in networkPolicy.extraFrom, like `[{ipBlock: {cidr:
    # 10.0.0.0/8}}]`.
    type: ClusterIP
    # Its HTTP port, like 443; if 0, the port is 8400. Without servers, the service keeps 8400 as well, for the chart's pods.
    port: 0
    # The protocol of that port, for service meshes and Gateways. If empty, `https` with TLS, and otherwise `http`.
    appProtocol: ""
    # The networks that may reach a LoadBalancer, like `[203.0.113.0/24]`. If empty, all.
    loadBalancerSourceRanges: []
    # Its annotations.
    annotations: {}
  # An Ingress for the registrars' dashboard and API.
  ingress:
    # Create it.
    enabled: false
    # The controller that serves it. If empty, the cluster's default.
    className: ""
    # Its annotations.
    annotations: {}
    # Host names: `[tandem.example.com]`. If empty, any.
    hosts: []
    # Certificates, as IngressTLS objects: `[{secretName: tandem-tls, hosts: [tandem.example.com]}]`.
    tls: []
  # The same with the Gateway API.
  httpRoute:
    # Create an HTTPRoute. The cluster needs gateway.networking.k8s.io/v1.
    enabled: false
    # Its annotations.
    annotations: {}
    # The Gateways that serve it: `[{name: public, namespace: infra}]`.
    parentRefs: []
    # Host names. If empty, all that the Gateway has.
    hostnames: []
  # Resource requests and limits of a registrar. 100,000 actors need about 100 MiB. The limit `auto` is
  # [256Mi, unless you ask for more](#memory).
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: auto}
  # How many registrars may be evicted at once: `{maxUnavailable: 1}` or `{minAvailable: 2}`. If null, there is no
  # budget.
  podDisruptionBudget: {maxUnavailable: 1}
  # Extra environment variables, as EnvVar objects. For traces: `[{name: OTEL_EXPORTER_OTLP_ENDPOINT, value:
  # "http://collector:4318"}]`. Variables that the chart itself sets are rejected.
  env: []
  # Extra environment variables from config maps and secrets, as EnvFromSource objects.
  envFrom: []
  # Extra labels of the pods. Labels that the chart itself sets are rejected.
  podLabels: {}
  # Extra annotations of the pods.
  podAnnotations: {}
  # Extra volumes of the pods.
  extraVolumes: []
  # Where the container mounts them.
  extraVolumeMounts: []
  # Extra containers of the pods.
  extraContainers: []
  # Containers that run first.
  initContainers: []
  # Machines to run on.
  nodeSelector: {}
  # Taints to tolerate.
  tolerations: []
  # Affinity of the pods. If empty, they prefer different zones.
  affinity: {}
  # How to spread the pods. If empty, over different machines where possible.
  topologySpreadConstraints: []
  # Priority class of the pods.
  priorityClassName: ""
  # Runtime class of the pods.
  runtimeClassName: ""
  # Scheduler of the pods. If empty, the cluster's default.
  schedulerName: ""
  # Extra entries for /etc/hosts: `[{ip: 10.0.0.5, hostnames: [db.internal]}]`.
  hostAliases: []
  # Fields that replace those of the chart's startup probe, like `{failureThreshold: 600}`. An `exec`, `tcpSocket` or `grpc`
  # check replaces the HTTP request.
  startupProbe: {}
  # The same for the liveness probe.
  livenessProbe: {}
  # The same for the readiness probe.
  readinessProbe: {}
  # Annotations of the StatefulSet, and of the handover pod's Deployment.
  annotations: {}

# Defaults for every group of nodes. A group can override each of them under `nodes`.
node:
  # Deployment or StatefulSet. In a StatefulSet, a replaced pod keeps its name and its volumes.
  kind: Deployment
  # Number of nodes. With 0, a group with pools or a Go program is installed without pods, and its runs wait; any other
  # group is left out. Set it to null if something else scales these nodes, such as KEDA or
  # your own HorizontalPodAutoscaler. If nodes are already running, all but one may be drained at first.
  replicas: 3
  # Actors that each node starts, as in `tandem start --actor`.
  actors: [echo]
  # [Python apps](#a-python-app) that each node serves, as MODULE:APP. They need an image of your own.
  apps: []
  # [Your Go program](#a-go-program) in place of `tandem start`.
  go:
    # Run the program of `image`, which calls `service.Main` or `server.Main`.
    enabled: false
    # A port at which the program listens. It gets a service with the name of the Deployment. If 0, there is none.
    port: 0
    # That service, with the same fields as gateway.service. By default it has the program's port, and no appProtocol.
    service: {type: ClusterIP, annotations: {}}
    # An Ingress for it, with the same fields as registrar.ingress.
    ingress: {enabled: false, className: "", annotations: {}, hosts: [], tls: []}
    # An HTTPRoute for it, with the same fields as registrar.httpRoute.
    httpRoute: {enabled: false, annotations: {}, parentRefs: [], hostnames: []}
  # More settings, as in the file of `tandem start --config`: pools, tools, limits, log_level, state_dir and run_log_dir.
  # Settings that the chart itself makes are rejected. The two directories last as long as the pod, unless you mount a
  # volume there.
  config: {}
  # Whether running pods reload changed pools and tools, as with `tandem start --watch-config`. If false, any change of
  # `config` replaces the pods. If true, `helm upgrade` does not wait for the reload: see the log of the pods.
  watchConfig: false
  # Whether these nodes serve the gateway, which runs actors by HTTP. With server.enabled, only the servers do.
  gateway: true
  # Whether these nodes connect to others directly, on port 7949. If false, everything goes through NATS.
  direct: true
  # How long a stopping node still accepts work, until all of Kubernetes has noticed.
  preStopGrace: 5s
  # After that, how long running work may continue while other nodes take new work, like 8h. The pod ends as soon as its
  # work has ended. The rest is canceled, and its queued runs start again.
  drainGrace: 1h
  # How long canceled work may take to end. The chart computes the pods' terminationGracePeriodSeconds from these
  # three values and the ladders of pools.
  cancelGrace: 3s
  # How long another node may be silent before the work that it shares with this one ends, like 10s. Raise it if
  # machines stall, in all groups. If empty, 3s.
  linkTimeout: ""
  # [The lease](#pods-that-vanish) of runs that set none themselves, from 10s to 144h. If no registrar confirms a pod for so
  # long, its runs are killed, and then count as lost. If empty, runs have the default lease; with `never`, they have
  # none.
  lostAfter: 15m
  # [Another image](#your-own-workers), if the programs of a pool need one. Empty fields are taken from `image`.
  image: {repository: "", tag: ""}
  # The command in that image. If empty, `[/bin/tandem]`, or the image's own for a Go program.
  command: []
  # Extra arguments for `tandem start`, or the arguments of a Go program.
  extraArgs: []
  # Fields that replace those of `securityContext` for the container of a node. A pool with a `user` needs some; see
  # "Separating jobs" above.
  securityContext: {}
  # Resource requests and limits of a node, including its pools. If one worker exceeds the memory limit, Kubernetes
  # kills the whole node. A pool without `workers` gets at most one worker for each 64 MiB of that limit. The
  # limit `auto` is [256Mi, unless you ask for more](#memory).
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: auto}
  # Adjusts the number of nodes to the load, instead of `replicas`.
  autoscaling:
    # Create a HorizontalPodAutoscaler. If nodes are already running, all but one are drained at first, so choose a
    # quiet hour.
    enabled: false
    # Smallest number of nodes. 0 needs [an external metric](#scaling).
    minReplicas: 2
    # Largest number of nodes.
    maxReplicas: 10
    # Metrics to follow, as MetricSpec objects. If empty, CPU usage at 80 % of the requests.
    metrics: []
    # How fast to scale, as a HorizontalPodAutoscalerBehavior.
    behavior: {}
  # How many nodes may be evicted at once, like `{maxUnavailable: 25%}`. If null, there is no budget.
  podDisruptionBudget: {maxUnavailable: 1}
  # How an update replaces pods. If empty, a Deployment stops old pods when their replacements are ready, and a
  # StatefulSet replaces them one by one.
  updateStrategy: {}
  # Claims for volumes that outlive the pods of a StatefulSet. Mount them with extraVolumeMounts. A later change takes
  # [some steps](../../docs/kubernetes.md#change-the-volumes).
  volumeClaimTemplates: []
  # Extra environment variables, as EnvVar objects. Pools inherit them, unless they set `inherit`. Variables that the
  # chart itself sets are rejected.
  env: []
  # Extra environment variables from config maps and secrets, as EnvFromSource objects.
  envFrom: []
  # Extra labels of the pods. Labels that the chart itself sets are rejected.
  podLabels: {}
  # Extra annotations of the pods.
  podAnnotations: {}
  # Extra volumes of the pods.
  extraVolumes: []
  # Where the container mounts them. `/tmp` lasts as long as the pod, unless you mount a volume there.
  extraVolumeMounts: []
  # Extra containers of the pods.
  extraContainers: []
  # Containers that run first.
  initContainers: []
  # Machines to run on.
  nodeSelector: {}
  # Taints to tolerate.
  tolerations: []
  # Affinity of the pods. If empty, they prefer different zones.
  affinity: {}
  # How to spread the pods. If empty, over different machines where possible.
  topologySpreadConstraints: []
  # Priority class of the pods.
  priorityClassName: ""
  # Runtime class of the pods, like `nvidia`.
  runtimeClassName: ""
  # Scheduler of the pods. If empty, the cluster's default.
  schedulerName: ""
  # Extra entries for /etc/hosts: `[{ip: 10.0.0.5, hostnames: [db.internal]}]`.
  hostAliases: []
  # Fields that replace those of the chart's startup probe, like `{failureThreshold: 600}`. An `exec`, `tcpSocket` or `grpc`
  # check replaces the HTTP request.
  startupProbe: {}
  # The same for the liveness probe.
  livenessProbe: {}
  # The same for the readiness probe.
  readinessProbe: {}
  # Annotations of the Deployment or StatefulSet.
  annotations: {}
  # An account for these pods alone, for example to give them access to a cloud's storage.
  serviceAccount:
    # Create it.
    create: false
    # Its name. If empty, the name of the Deployment or StatefulSet; if none is created, the account of the release.
    name: ""
    # Annotations of the account that is created.
    annotations: {}
    # Mount its token for the API of Kubernetes. Jobs can then use it, too.
    mountToken: false

# Groups of nodes, by name. Each lists only what differs from `node`. This adds a second group: `{gpu: {replicas: 2,
# nodeSelector: {gpu: "true"}, config: {pools: {…}}}}`. `{default: null}` removes the first one. A name has at most 20
# lower-case letters, digits and dashes.
nodes:
  # The first group. Its name is not part of the names of its pods.
  default: {}

gateway:
  # Sites whose web pages may use the gateway (CORS): `[https://app.example.com]`.
  allowOrigins: []
  service:
    # Type of the gateway service, which runs actors by HTTP: ClusterIP, NodePort or LoadBalancer.
    type: ClusterIP
    # Its port. If 0, 8080.
    port: 0
    # The protocol of that port, for service meshes and Gateways. If empty, `https` with TLS, and otherwise `http`.
    appProtocol: ""
    # The networks that may reach a LoadBalancer, like `[203.0.113.0/24]`. If empty, all.
    loadBalancerSourceRanges: []
    # Its annotations.
    annotations: {}
  # An Ingress for the gateway, with the same fields as registrar.ingress.
  ingress: {enabled: false, className: "", annotations: {}, hosts: [], tls: []}
  # An HTTPRoute for the gateway, with the same fields as registrar.httpRoute.
  httpRoute: {enabled: false, annotations: {}, parentRefs: [], hostnames: []}

networkPolicy:
  # Restrict incoming connections. Pods of this release can reach each other. Pods of this namespace with the label
  # `FULLNAME-client: "true"` can reach NATS, the registrars and the gateway. This needs a network plugin that
  # enforces policies.
  enabled: true
  # Other peers that have the same access as those pods, as NetworkPolicyPeer objects.
  extraFrom: []
  # Restricts all HTTP ports to those pods and to these NetworkPolicyPeer objects, such as the Ingress controller or your
  # network. If empty, everyone can reach the services that have an Ingress, an HTTPRoute, or a type other than ClusterIP.
  httpFrom: []
  # [Where Prometheus is](#who-can-connect), as NetworkPolicyPeer objects. They can reach the ports that serve metrics, and
  # public ports stay public.
  metricsFrom: []
  egress:
    # Also restrict outgoing connections: to pods of this release, to programs that may join it, and to DNS.
    enabled: false
    # Other destinations, as NetworkPolicyEgressRule objects, such as a database, an external NATS server or a collector of
    # traces.
    extra: []

serviceMonitor:
  # Let the Prometheus operator collect the metrics of registrars and nodes. The cluster needs
  # monitoring.coreos.com/v1. If you use keys.existingSecret, add the key metrics-token to that Secret, with one of
  # its tokens as the value. Say in networkPolicy.metricsFrom where Prometheus is.
  enabled: false
  # How often to collect. If empty, Prometheus's default.
  interval: ""
  # Labels by which the operator finds it, like `{release: prometheus}`.
  labels: {}

prometheusRule:
  # Give [Tandem's alert rules](#alerts) to the Prometheus operator. The cluster needs monitoring.coreos.com/v1.
  enabled: false
  # Labels by which the operator finds the rules, like `{release: prometheus}`.
  labels: {}

serviceAccount:
  # Create an account for the pods that have none of their own. It has no permissions, and no token is mounted.
  create: true
  # Its name. If empty, FULLNAME, or "default" if none is created.
  name: ""
  # Its annotations.
  annotations: {}

# Security context of the pods. It meets the "restricted" pod security standard. On platforms that assign user ids,
# such as OpenShift, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile: {type: RuntimeDefault}

# Security context of the containers. It meets the same standard.
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
