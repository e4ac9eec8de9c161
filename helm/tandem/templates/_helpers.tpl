{{/* The chart's name. */}}
{{- define "tandem.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 40 | trimSuffix "-" }}
{{- end }}

{{/* The prefix of all names. 40 bytes leave room for what names of stateful sets and their services need. */}}
{{- define "tandem.fullname" -}}
{{- $name := printf "%s-%s" .Release.Name (include "tandem.name" .) -}}
{{- if .Values.fullnameOverride }}
{{- $name = .Values.fullnameOverride }}
{{- else if contains (include "tandem.name" .) .Release.Name }}
{{- $name = .Release.Name }}
{{- end }}
{{- if not (regexMatch "^[a-z][a-z0-9-]*$" $name) }}
{{- fail (printf "%q cannot begin the names of services, which have a letter first and no dots: choose another release name, or set fullnameOverride" $name) }}
{{- end }}
{{- $name | trunc 40 | trimSuffix "-" }}
{{- end }}

{{/* What selects the objects of this release. */}}
{{- define "tandem.selectorLabels" -}}
app.kubernetes.io/name: {{ include "tandem.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The labels of every object. */}}
{{- define "tandem.labels" -}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimSuffix "-" }}
{{ include "tandem.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The metadata of an object: (list $ name component), and its annotations if there is a fourth. It ends with the labels. */}}
{{- define "tandem.metadata" -}}
{{- $root := index . 0 -}}
name: {{ index . 1 }}
{{- with merge (dict) (default dict (first (slice . 3))) $root.Values.commonAnnotations }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
labels:
  {{- include "tandem.labels" $root | nindent 2 }}
  {{- with index . 2 }}
  app.kubernetes.io/component: {{ . }}
  {{- end }}
{{- end }}

{{/* The pods' service account. */}}
{{- define "tandem.serviceAccountName" -}}
{{- if .Values.serviceAccount.create }}
{{- default (include "tandem.fullname" .) .Values.serviceAccount.name }}
{{- else }}
{{- default "default" .Values.serviceAccount.name }}
{{- end }}
{{- end }}

{{/* The name of the image: (list $ own), where own may name another. */}}
{{- define "tandem.image" -}}
{{- $root := index . 0 -}}
{{- $all := $root.Values.image -}}
{{- $own := default dict (index . 1) -}}
{{- $repository := default $all.repository $own.repository -}}
{{- $registry := (default dict $root.Values.global).imageRegistry -}}
{{- if and $registry (eq $repository "ghcr.io/tandem-actors/tandem") }}
{{- $repository = printf "%s/tandem-actors/tandem" (trimSuffix "/" $registry) }}
{{- end }}
{{- if regexMatch "[:@][^/]*$" $repository }}
{{- with ternary $own.tag (coalesce $own.tag $all.tag) (not (empty $own.repository)) }}
{{- fail (printf "image: %s already says which image to run; remove the tag %s" $repository .) }}
{{- end }}
{{- $repository }}
{{- else }}
{{- $tag := coalesce $own.tag $all.tag $root.Chart.AppVersion -}}
{{- $repository }}{{ ternary "@" ":" (hasPrefix "sha256:" $tag) }}{{ $tag }}
{{- end }}
{{- end }}

{{/* Where NATS is: given, or in the registrars. */}}
{{- define "tandem.natsURL" -}}
{{- default (printf "nats://%s-registrar:4222" (include "tandem.fullname" .)) .Values.nats.url }}
{{- end }}

{{/* The name of the handover pod's Deployment and Service; empty if the history needs none to outlast an update. */}}
{{- define "tandem.handover" -}}
{{- $registrar := .Values.registrar -}}
{{- $stored := or (default dict $registrar.persistence).enabled (default dict $registrar.database).secret -}}
{{- if and (eq (int $registrar.replicas) 1) (not $stored) (ne (toString $registrar.handover) "false") }}
{{- include "tandem.fullname" . }}-handover
{{- end }}
{{- end }}

{{/* The seconds of a duration like 1m30s or 500ms, rounded up; none if it is negative. */}}
{{- define "tandem.seconds" -}}
{{- $start := toDate "2006-01-02" "2000-01-01" -}}
{{- $end := $start | mustDateModify (printf "%v" .) | mustDateModify "999ms" -}}
{{- max 0 (sub (unixEpoch $end) (unixEpoch $start)) }}
{{- end }}

{{/* Removes fields with certain values, at any depth: (list map value…). Helm itself removes fields that are null, but not in
groups of nodes. */}}
{{- define "tandem.remove" -}}
{{- $map := first . -}}
{{- $values := rest . -}}
{{- range $key, $value := $map }}
{{- if has $value $values }}
{{- $_ := unset $map $key }}
{{- else if kindIs "map" $value }}
{{- include "tandem.remove" (prepend $values $value) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Removes fields that are empty texts where those are never valid. Helm ignores null in the values of a parent chart, so this
is how such a chart removes a default. The argument has the values of registrars, of a group of nodes, or of the chart. */}}
{{- define "tandem.removeEmpty" -}}
{{- range $field := list "resources" "podDisruptionBudget" "podSecurityContext" "securityContext" }}
{{- with get $ $field }}
{{- include "tandem.remove" (list . "") }}
{{- end }}
{{- end }}
{{- if eq (toString (get . "replicas")) "" }}
{{- $_ := unset . "replicas" }}
{{- end }}
{{- end }}

{{/* Completes the values in place: what is null gets its default where other templates rely on it. Each file begins with this,
because Helm renders them in any order. */}}
{{- define "tandem.complete" -}}
{{- $service := dict "service" (dict "type" "ClusterIP") "ingress" dict "httpRoute" dict -}}
{{- $registrar := merge (dict "preStopGrace" "3s") (deepCopy $service) -}}
{{- $node := dict "kind" "Deployment" "preStopGrace" "5s" "drainGrace" "1h" "cancelGrace" "3s" -}}
{{- $_ := merge $node (dict "autoscaling" (dict "minReplicas" 2 "maxReplicas" 10) "updateStrategy" dict "serviceAccount" dict) -}}
{{- $nats := dict "credentials" (dict "key" "nats.creds") -}}
{{- $rest := dict "commonLabels" dict "commonAnnotations" dict "networkPolicy" (dict "egress" dict) "serviceMonitor" (dict "labels" dict) -}}
{{- $fromZero := eq (default dict .Values.node | dig "autoscaling" "minReplicas" "" | toString) "0" -}}
{{- $_ := set $rest "server" (dict "drainGrace" "1h") -}}
{{- $_ := merge .Values $rest (dict "nats" $nats "registrar" $registrar "gateway" $service "node" $node) }}
{{- if $fromZero }}{{/* merge replaces a zero. */}}
{{- $_ := set .Values.node.autoscaling "minReplicas" 0 }}
{{- end }}
{{- if not (kindIs "string" .Values.node.lostAfter) }}{{/* merge replaces an empty text. */}}
{{- $_ := set .Values.node "lostAfter" "15m" }}
{{- end }}
{{- range list "gateway" "direct" }}
{{- if not (hasKey $.Values.node .) }}
{{- $_ := set $.Values.node . true }}
{{- end }}
{{- end }}
{{- if .Values.server.enabled }}{{/* The tokens are on the volumes, also with a database. */}}
{{- $_ := set .Values.registrar "persistence" (set (default dict .Values.registrar.persistence) "enabled" true) }}
{{- end }}
{{- include "tandem.removeEmpty" .Values }}
{{- include "tandem.removeEmpty" .Values.registrar }}
{{- end }}

{{/* The groups of nodes as JSON, by name, each with what all have. A group that is "on" may have pods. One that "exists" has
a workload, even with 0 replicas. One that "stays" always has a pod. */}}
{{- define "tandem.groups" -}}
{{- $groups := dict -}}
{{- range $name, $own := .Values.nodes }}
{{- $own = default dict $own -}}
{{- $group := mergeOverwrite (deepCopy $.Values.node) $own -}}
{{- $_ := set $group "isGo" (not (empty (default dict $group.go).enabled)) -}}
{{- if $group.isGo }}
{{- if not (default dict $.Values.node.go).enabled }}{{/* These defaults are meant for tandem start. */}}
{{- $group = mergeOverwrite (omit $group "image" "command" "extraArgs" "config" "apps") $own }}
{{- end }}
{{- $_ := set (set $group "gateway" false) "actors" list }}
{{- else if and $own.go (not (hasKey $own.go "enabled")) }}
{{- fail (printf "nodes.%s.go has no effect without nodes.%s.go.enabled=true" $name $name) }}
{{- end }}
{{- if hasKey $own "podDisruptionBudget" }}
{{- $_ := set $group "podDisruptionBudget" $own.podDisruptionBudget }}
{{- end }}
{{- include "tandem.remove" (list $group nil) }}
{{- include "tandem.removeEmpty" $group }}
{{- if $.Values.server.enabled }}{{/* A node's gateway would not know the tokens that servers make and revoke. */}}
{{- $_ := set $group "gateway" false }}
{{- end }}
{{- $_ := set $group "hasPools" (not (empty (or (default dict $group.config).pools $group.apps))) }}
{{- $_ := set $group "lostAfter" (dig "lostAfter" $.Values.node.lostAfter $group) }}
{{- if and (not (default dict $group.config).state_dir) (include "tandem.hasEmptyDir" $group) }}
{{- $_ := set $group "stateVolume" "/var/lib/tandem-node" }}
{{- end }}
{{- $full := printf "%s-node" (include "tandem.fullname" $) -}}
{{- if ne $name "default" }}
{{- $full = printf "%s-%s" $full $name }}
{{- end }}
{{- if gt (len $full) 52 }}
{{- fail (printf "nodes.%s: the pods of %q would have names that are too long: choose a shorter name, or set fullnameOverride" $name $full) }}
{{- end }}
{{- $on := or $group.autoscaling.enabled (not (hasKey $group "replicas")) (gt (int $group.replicas) 0) -}}
{{- $_ := set $group "exists" (or $on $group.hasPools $group.isGo) -}}
{{- $_ := set $group "stays" (gt (int (ternary $group.autoscaling.minReplicas $group.replicas (not (empty $group.autoscaling.enabled)))) 0) -}}
{{- $_ := set $group "serviceAccount" (default dict $group.serviceAccount) -}}
{{- $account := default (ternary "" $full (not $group.serviceAccount.create)) $group.serviceAccount.name -}}
{{- $_ := set $groups $name (merge (dict "group" $name "name" $full "on" $on "account" $account) $group) }}
{{- end }}
{{- toJson $groups }}
{{- end }}

{{/* Not empty if the pods of a group have an emptyDir. Others must get none, because kubectl drain would refuse them. */}}
{{- define "tandem.hasEmptyDir" -}}
{{- include "tandem.emptyDirs" . }}
{{- range .extraVolumes }}{{ if hasKey . "emptyDir" }}true{{ end }}{{ end }}
{{- end }}

{{/* Not empty if any group has a pool, or a Go program, which takes runs as a pool does. */}}
{{- define "tandem.hasPools" -}}
{{- range include "tandem.groups" . | fromJson }}{{ if or .hasPools .isGo }}true{{ end }}{{ end }}
{{- end }}

{{/* The names of the pools of the groups that may have no pod, as one line of CSV. A change replaces the registrars, so
other pools are left out. Kubernetes turns $$ into $. */}}
{{- define "tandem.poolNames" -}}
{{- $names := list -}}
{{- range include "tandem.groups" . | fromJson }}
{{- $least := (default dict .autoscaling).enabled | default false | ternary (default dict .autoscaling).minReplicas .replicas }}
{{- range $name, $_ := eq (int $least) 0 | ternary (default dict .config).pools dict }}
{{- $names = append $names (regexMatch "[,\"]" $name | ternary (replace "\"" "\"\"" $name | printf "\"%s\"") $name) -}}
{{- end }}
{{- end }}
{{- uniq $names | sortAlpha | join "," | replace "$" "$$" }}
{{- end }}

{{/* How long the pods of a group may take to end, from its values: while others notice that it stops, while what runs may go
on, until canceled work and pools' processes have ended, and five seconds to leave. */}}
{{- define "tandem.nodeGrace" -}}
{{- $end := mul 2 (include "tandem.seconds" .cancelGrace) -}}
{{- range concat (values (default dict (default dict .config).pools)) (ternary list (list dict) (empty .apps)) }}{{/* Apps count with the default ladder. */}}
{{- $ladder := merge (dict) (default dict .ladder) (dict "ask" "1s" "interrupt" "600ms" "terminate" "1s" "kill" "2s") -}}
{{- $rungs := 0 -}}
{{- range $ladder }}
{{- $rungs = add $rungs (include "tandem.seconds" .) -}}
{{- end }}
{{- $end = max $end $rungs -}}
{{- end }}
{{- add (include "tandem.seconds" .preStopGrace) (include "tandem.seconds" .drainGrace) $end 5 }}
{{- end }}

{{/* The Secret with the keys of the cluster. */}}
{{- define "tandem.keys" -}}
{{- default (printf "%s-keys" (include "tandem.fullname" .)) .Values.keys.existingSecret }}
{{- end }}

{{/* The Secret with certificates; empty if there is no TLS. */}}
{{- define "tandem.tls" -}}
{{- if or .Values.tls.secret .Values.tls.issuerRef }}
{{- default (printf "%s-tls" (include "tandem.fullname" .)) .Values.tls.secret }}
{{- end }}
{{- end }}

{{/* Not empty if the registrars serve HTTPS. */}}
{{- define "tandem.hasHTTPS" -}}
{{- if or .Values.server.enabled (include "tandem.tls" .) }}true{{ end }}
{{- end }}

{{/* Where our commands find the cluster and its keys, also those that are run in a container later. */}}
{{- define "tandem.environment" -}}
- {name: TANDEM_CLUSTER, value: {{ include "tandem.natsURL" . | quote }}}
{{- if not .Values.insecure }}
- {name: TANDEM_KEYS, value: /etc/tandem/keys}
{{- end }}
{{- if include "tandem.hasHTTPS" . }}
- {name: REGISTRAR_ADDR, value: "https://localhost:8400,https://{{ include "tandem.fullname" . }}-registrar:8400"}
{{- end }}
{{- if .Values.nats.credentials.secret }}
- {name: TANDEM_NATS_CREDS, value: /etc/tandem/nats/nats.creds}
{{- end }}
{{- end }}

{{/* The directories that a container must be able to write to, as JSON, by the name of their volume. The argument has the values
of registrars or of a group of nodes. A directory is left out if another volume has it. */}}
{{- define "tandem.directories" -}}
{{- $mounted := list -}}
{{- range .extraVolumeMounts }}
{{- $mounted = append $mounted (clean (toString .mountPath)) }}
{{- end }}
{{- $config := default dict .config -}}
{{- $directories := dict -}}
{{- range list (list "tmp" "/tmp") (list "tandem-state" $config.state_dir) (list "tandem-run-logs" $config.run_log_dir) }}
{{- $path := clean (default "/tmp" (last .)) }}
{{- $has := false }}
{{- range $mounted }}
{{- $has = or $has (hasPrefix (printf "%s/" .) (printf "%s/" $path)) }}
{{- end }}
{{- if not $has }}
{{- $_ := set $directories (first .) $path }}
{{- $mounted = append $mounted $path }}
{{- end }}
{{- end }}
{{- /* A volume above it does not count, because pods may share that one. */}}
{{- if and .stateVolume (not (has .stateVolume $mounted)) }}
{{- $_ := set $directories "tandem-node-state" .stateVolume }}
{{- end }}
{{- toJson $directories }}
{{- end }}

{{/* The names of the emptyDir volumes that the chart makes for those, with commas. Other containers may count on tmp. */}}
{{- define "tandem.emptyDirs" -}}
{{- $names := append (include "tandem.directories" . | fromJson | keys) "tmp" | uniq | sortAlpha -}}
{{- range .extraVolumes }}
{{- $names = without $names .name }}
{{- end }}
{{- range .volumeClaimTemplates }}
{{- $names = without $names (dig "metadata" "name" "" .) }}
{{- end }}
{{- join "," $names }}
{{- end }}

{{/* The mounts that the chart makes: (list $ values). They are those directories, and the credentials, which follow their Secrets. */}}
{{- define "tandem.mounts" -}}
{{- $root := first . -}}
{{- range $name, $path := include "tandem.directories" (last .) | fromJson }}
- {name: {{ $name }}, mountPath: {{ quote $path }}}
{{- end }}
{{- if not $root.Values.insecure }}
- {name: keys, mountPath: /etc/tandem/keys, readOnly: true}
{{- end }}
{{- if $root.Values.nats.credentials.secret }}
- {name: nats, mountPath: /etc/tandem/nats, readOnly: true}
{{- end }}
{{- end }}

{{/* The volumes of those: (list $ values file…), where the files are keys. Who is no registrar gets no registrar's key.
Nor does it get the authority's key or the admin's token of servers, with which it could make itself one. */}}
{{- define "tandem.volumes" -}}
{{- $root := first . -}}
{{- range include "tandem.emptyDirs" (index . 1) | splitList "," | compact }}
- {name: {{ . }}, emptyDir: {}}
{{- end }}
{{- if not $root.Values.insecure }}
- name: keys
  projected:
    defaultMode: 0440
    sources:
      - secret:
          name: {{ include "tandem.keys" $root | quote }}
          items:
            {{- $files := slice . 2 }}
            {{- $tokens := "tokens" }}
            {{- if and $root.Values.server.enabled (has "registrar" $files) }}
            {{- $files = concat $files (list "ca.crt" "ca.key") }}
            {{- else if $root.Values.server.enabled }}
            {{- $files = append $files "ca.crt" }}
            {{- $tokens = "node-tokens" }}
            {{- end }}
            {{- range $files }}
            - {key: {{ eq . "tokens" | ternary $tokens . }}, path: {{ . }}}
            {{- end }}
      {{- if has "ca.key" $files }}
      - secret:
          name: {{ include "tandem.keys" $root | quote }}
          optional: true
          items:
            - {key: owners, path: owners}
      {{- end }}
      {{- with include "tandem.tls" $root }}
      - secret:
          name: {{ . | quote }}
          items:
            {{- range list "tls.crt" "tls.key" "ca.crt" }}
            - {key: {{ . }}, path: {{ . }}}
            {{- end }}
      {{- end }}
{{- end }}
{{- with $root.Values.nats.credentials }}
{{- if .secret }}
- name: nats
  secret:
    secretName: {{ .secret | quote }}
    defaultMode: 0440
    items: [{key: {{ .key | quote }}, path: nats.creds}]
{{- end }}
{{- end }}
{{- end }}
