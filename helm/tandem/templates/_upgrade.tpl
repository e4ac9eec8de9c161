{{/* Processes with different protocol numbers do not mix, so an upgrade that changes the number must not roll. Chart.yaml has the
number of this version, and the StatefulSet of the registrars records that of the running one. */}}

{{/* Refuses a Tandem image of a release with a lower number: (list $ own), as for tandem.image. The tags of other repositories
may mean anything. */}}
{{- define "tandem.checkImage" -}}
{{- $image := include "tandem.image" . }}
{{- $since := index (first .).Chart.Annotations "tandem-protocol-since" }}
{{- with regexFind "(^|/tandem-actors/)tandem:[0-9]+[.][0-9]+[.][0-9]+$" $image | splitList ":" | last }}
{{- if semverCompare (print "<" $since) . }}
{{- fail (printf "image: this chart needs Tandem %s or later, and cannot run %s; remove that tag, or use the chart of its release" $since $image) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Refuses to start pods beside those of another number, and prints the steps: (list $ statefulSet). */}}
{{- define "tandem.checkUpgrade" -}}
{{- $root := first . }}
{{- $set := last . }}
{{- if ne (dig "metadata" "annotations" "tandem-protocol" "" $set) (index $root.Chart.Annotations "tandem-protocol") }}
{{- $labels := set (include "tandem.selectorLabels" $root | fromYaml) "app.kubernetes.io/component" "node" }}
{{- $hasNodes := false }}
{{- range $kind := list "Deployment" "StatefulSet" }}{{/* One that is deleted in the foreground stays until its pods have ended. */}}
{{- range (lookup "apps/v1" $kind $root.Release.Namespace "").items }}
{{- $own := pick (default dict .metadata.labels) "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/component" }}
{{- $hasNodes = or $hasNodes (and (deepEqual $own $labels) (include "tandem.hasPods" .)) }}
{{- end }}
{{- end }}
{{- /* The steps below delete the StatefulSet, after which claims.yaml cannot notice this. */}}
{{- range $set.spec.volumeClaimTemplates }}
{{- if and (eq .metadata.name "state") (not ($root.Values.registrar.persistence).enabled) }}
{{- fail "the running registrars have their queue in volumes, and this upgrade would drop those. Nothing has changed. Keep registrar.persistence.enabled=true." }}
{{- end }}
{{- end }}
{{- $store := include "tandem.runningStore" $set }}
{{- /* Kubernetes stops the only registrar before it starts the next, so the two never meet. */}}
{{- $isHandedOver := and (eq $store "handover") (include "tandem.handover" $root) }}
{{- if or $hasNodes (and (include "tandem.hasPods" $set) (not $isHandedOver)) }}
{{- fail (include "tandem.upgradeSteps" (list $root $set $store)) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Not empty if a running Deployment or StatefulSet has pods, or is about to get some. */}}
{{- define "tandem.hasPods" -}}
{{- if or .spec.replicas (.status).replicas .metadata.deletionTimestamp }}true{{ end }}
{{- end }}

{{/* What keeps the queue when the pods of a running StatefulSet of registrars end: "storage", "handover", or nothing. */}}
{{- define "tandem.runningStore" -}}
{{- $store := "" }}
{{- range (first .spec.template.spec.containers).env }}
{{- if eq .name "TANDEM_HANDOVER" }}{{ $store = "handover" }}{{ end }}
{{- end }}
{{- range .spec.template.spec.volumes }}
{{- if eq .name "database" }}{{ $store = "storage" }}{{ end }}
{{- end }}
{{- range .spec.volumeClaimTemplates }}
{{- if eq .metadata.name "state" }}{{ $store = "storage" }}{{ end }}
{{- end }}
{{- $store }}
{{- end }}

{{/* The refusal of a rolling upgrade, with the steps that lose nothing: (list $ statefulSet store). Workloads are deleted and not
scaled, because an autoscaler leaves one with no replicas alone, and Helm may refuse to change a field that kubectl has set. */}}
{{- define "tandem.upgradeSteps" -}}
{{- $root := first . }}
{{- $name := (index . 1).metadata.name }}
{{- $store := last . }}
{{- $kubectl := printf "kubectl -n %s" $root.Release.Namespace }}
{{- $nodes := printf "app.kubernetes.io/instance=%s,app.kubernetes.io/name=%s,app.kubernetes.io/component=node" $root.Release.Name (include "tandem.name" $root) }}
{{- $manual := "https://github.com/tandem-actors/tandem/blob/main/docs" -}}
The running pods ({{ dig "metadata" "labels" "helm.sh/chart" "of an unknown chart" (index . 1) }}) have another protocol than Tandem {{ $root.Chart.AppVersion }}, so a rolling upgrade is not possible. Nothing has changed.
{{- if not $store }}

Your registrars have no volumes, so stopping them LOSES THE QUEUE AND THE HISTORY. First add volumes with the chart that you have installed, as in steps 1 and 2 of {{ $manual }}/kubernetes-servers.md
{{- end }}

Follow these steps. The cluster is unavailable from step 2 on.
1. Back up the history and the queue.
    (umask 077; {{ $kubectl }} exec {{ $name }}-0 -- tandem backup - > history.backup)
2. Stop the nodes, and wait until they have ended. They cancel jobs that take longer than their drainGrace, so choose a time when no such job runs. Also stop the machines and Go programs that have joined without this chart.
    {{ $kubectl }} delete deployment,statefulset --cascade=foreground -l {{ $nodes }}
{{- if eq $store "handover" }}
3. Leave the registrar and the handover pod running. They pass the queue on during the upgrade, so keep registrar.replicas, .handover, .persistence and .database as they are.
{{- else }}
3. Stop the registrars or servers.{{ if $store }} Their volumes or their database keep the queue.{{ end }}
    {{ $kubectl }} delete statefulset {{ $name }} --cascade=foreground
{{- end }}
4. Repeat this upgrade, without --atomic or --rollback-on-failure. Each image of your own must be rebuilt with Tandem {{ $root.Chart.AppVersion }}.
5. Check the cluster when its pods are ready.
    {{ $kubectl }} exec {{ $name }}-0 -- tandem check

See {{ $manual }}/upgrades.md#on-kubernetes
{{- end }}
