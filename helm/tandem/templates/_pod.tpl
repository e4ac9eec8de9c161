{{/* The metadata of the pods of both kinds: (list $ values labels annotations local), where local are volumes that the cluster
autoscaler need not keep a machine for. */}}
{{- define "tandem.podMetadata" -}}
{{- $root := index . 0 -}}
{{- $values := index . 1 -}}
{{- $labels := include "tandem.selectorLabels" $root | fromYaml -}}
{{- /* Pods whose image is pinned keep their labels, too, so an upgrade of the chart does not replace them. */}}
{{- $tag := regexFind "(^|/)tandem:[0-9]+[.][0-9]+[.][0-9]+$" (include "tandem.image" (list $root $values.image)) | splitList ":" | last -}}
{{- $_ := set $labels "app.kubernetes.io/version" (default $root.Chart.AppVersion $tag) -}}
labels: {{- merge (dict) (index . 2) (default dict $values.podLabels) $labels $root.Values.commonLabels | toYaml | nindent 2 }}
{{- $local := "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" }}
{{- $annotations := merge (dict) (default dict $values.podAnnotations) (index . 3) $root.Values.commonAnnotations (dict $local (index . 4)) }}
{{- if has "tandem-node-state" (splitList "," (index . 4)) }}{{/* A list in the values need not name this volume. */}}
{{- $_ := set $annotations $local (append (get $annotations $local | splitList ",") "tandem-node-state" | uniq | join ",") }}
{{- end }}
annotations: {{- toYaml $annotations | nindent 2 }}
{{- end }}

{{/* What the pods of both kinds share: (list $ values labels grace), where labels select them. */}}
{{- define "tandem.podSpec" -}}
{{- $root := index . 0 -}}
{{- $values := index . 1 -}}
{{- $labels := index . 2 -}}
serviceAccountName: {{ default (include "tandem.serviceAccountName" $root) $values.account | quote }}
automountServiceAccountToken: {{ dig "serviceAccount" "mountToken" false $values }}
enableServiceLinks: false
terminationGracePeriodSeconds: {{ index . 3 }}
securityContext: {{- toYaml $root.Values.podSecurityContext | nindent 2 }}
{{- with $root.Values.image.pullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $values.priorityClassName }}
priorityClassName: {{ . | quote }}
{{- end }}
{{- with $values.runtimeClassName }}
runtimeClassName: {{ . | quote }}
{{- end }}
{{- with $values.schedulerName }}
schedulerName: {{ . | quote }}
{{- end }}
{{- with $values.hostAliases }}
hostAliases: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
affinity:
{{- with $values.affinity }}
  {{- toYaml . | nindent 2 }}
{{- else }}
  podAntiAffinity: # As a constraint below, it would disable the other one where machines have no zones.
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: topology.kubernetes.io/zone
          labelSelector:
            matchLabels:
              {{- include "tandem.selectorLabels" $root | nindent 14 }}
              {{- toYaml $labels | nindent 14 }}
{{- end }}
topologySpreadConstraints:
{{- with $values.topologySpreadConstraints }}
  {{- toYaml . | nindent 2 }}
{{- else }}
  - maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels:
        {{- include "tandem.selectorLabels" $root | nindent 8 }}
        {{- toYaml $labels | nindent 8 }}
{{- end }}
{{- with $values.initContainers }}
initContainers: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* What the containers of both kinds share: (list $ values), where values.mounts are the chart's own. */}}
{{- define "tandem.container" -}}
{{- $root := index . 0 -}}
{{- $values := index . 1 -}}
env:
  - name: POD_NAME
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  - name: POD_IP
    valueFrom: {fieldRef: {fieldPath: status.podIP}}
  {{- include "tandem.environment" $root | nindent 2 }}
  {{- if $values.isGo }}
  {{- include "tandem.goEnvironment" . | nindent 2 }}
  {{- end }}
  {{- if hasKey $values "direct" }}
  {{- /* Not a flag, because a Go program takes none of ours. */}}
  - {name: TANDEM_DIRECT, value: {{ eq (toString $values.direct) "false" | ternary "off" "[$(POD_IP)]:7949" | quote }}}
  {{- end }}
  {{- with $values.voters }}
  - {name: TANDEM_VOTERS, value: {{ quote . }}}
  {{- end }}
  {{- if $values.isServer }}
  {{- /* Not a flag, because tandem token needs it, too. */}}
  - {name: TANDEM_STATE_DIR, value: /var/lib/tandem}
  {{- end }}
  {{- with $values.lostAfter }}
  - {name: TANDEM_LOST_AFTER, value: {{ quote . }}}
  {{- end }}
  {{- with $values.stateVolume }}
  {{- /* Not --state-dir, which would override a directory from envFrom or from the image. */}}
  - {name: TANDEM_NOTES_VOLUME, value: {{ quote . }}}
  {{- end }}
  {{- if $values.isTemporary }}
  - {name: TANDEM_STATE_TEMPORARY, value: "true"}
  {{- end }}
  {{- with $values.handoverService }}
  - {name: TANDEM_HANDOVER, value: "{{ . }}:7948"}
  {{- end }}
  {{- with $values.links }}
  {{- /* Without it, links would have the address of a pod. */}}
  - {name: TANDEM_DASHBOARD_URL, value: {{ quote . }}}
  {{- end }}
  {{- with $values.queueFor }}
  - {name: TANDEM_QUEUE_FOR, value: {{ quote . }}}
  {{- end }}
  {{- with $values.env }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with $values.envFrom }}
envFrom: {{- toYaml . | nindent 2 }}
{{- end }}
{{ include "tandem.probes" . }}
{{- with include "tandem.seconds" $values.preStopGrace | int }}
lifecycle:
  preStop: # It still works while all of Kubernetes learns that it will not.
    sleep: {seconds: {{ . }}}
{{- end }}
{{- with $values.resources }}
resources: {{- include "tandem.resources" . | nindent 2 }}
{{- end }}
{{- $security := deepCopy (default dict $root.Values.securityContext) }}
{{- range $field, $value := $values.securityContext }}
{{- $_ := set $security $field $value }}
{{- end }}
securityContext: {{- toYaml $security | nindent 2 }}
{{- end }}

{{/* The probes of a container, with the fields that its values set: (list $ values). */}}
{{- define "tandem.probes" -}}
{{- $text := include "tandem.defaultProbes" . }}
{{- $probes := fromYaml $text }}
{{- range $name, $probe := $probes }}
{{- with get (last $) $name }}
{{- if gt (list .httpGet .exec .tcpSocket .grpc | compact | len) 1 }}
{{- $owner := ternary "registrar" (print "nodes." (last $).group) (empty (last $).group) }}
{{- fail (printf "%s.%s may have only one of httpGet, exec, tcpSocket and grpc; remove the others. A group of nodes also inherits those of node.%s." $owner $name $name) }}
{{- else if or .exec .tcpSocket .grpc }}{{/* Kubernetes allows only one kind of check. */}}
{{- $_ := unset $probe "httpGet" }}
{{- end }}
{{- $_ := mergeOverwrite $probe . }}
{{- $text = toYaml $probes }}
{{- end }}
{{- end }}
{{- $text }}
{{- end }}

{{- define "tandem.defaultProbes" -}}
{{- $root := index . 0 -}}
{{- $values := index . 1 -}}
{{- $tls := ternary "" ", scheme: HTTPS" (empty (or $values.isServer (include "tandem.tls" $root))) -}}
{{- $port := ternary (printf "http%s" $tls) "http-go" (empty $values.isGo) -}}
startupProbe:
  {{- /* A server has this route once all of its parts run. A node imports its apps before it listens. */}}
  httpGet: {path: {{ ternary "/livez" "/v1/cluster" (empty $values.isServer) }}, port: {{ $port }}}
  periodSeconds: 1
  failureThreshold: {{ if $values.apps }}900{{ else if or $values.handoverService $values.isServer }}240{{ else }}60{{ end }}
livenessProbe:
  httpGet: {path: /livez, port: {{ $port }}}
  periodSeconds: 10
  timeoutSeconds: 3
readinessProbe:
  httpGet: {path: /readyz, port: {{ $port }}}
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: 2
{{- end }}

{{/* A budget for evictions: (list $ name component budget labels), where labels select the pods. It may say one thing only, and
what has a minimum has the chart's maximum, too. */}}
{{- define "tandem.podDisruptionBudget" -}}
{{- $root := index . 0 -}}
{{- $budget := index . 3 -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "tandem.metadata" (list $root (index . 1) (index . 2)) | nindent 2 }}
spec:
  {{- toYaml (ternary (omit $budget "maxUnavailable") $budget (hasKey $budget "minAvailable")) | nindent 2 }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "tandem.selectorLabels" $root | nindent 6 }}
      {{- toYaml (index . 4) | nindent 6 }}
{{- end }}
