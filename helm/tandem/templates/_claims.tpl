{{/* Puts the single values below a value into a map, by their paths: (list map path value). It leaves out what Kubernetes does not
store. An empty storage class is stored, and means none instead of the default. */}}
{{- define "tandem.flatten" -}}
{{- $path := index . 1 }}
{{- $value := last . }}
{{- if has (kindOf $value) (list "map" "slice") }}
{{- range $key, $part := $value }}
{{- include "tandem.flatten" (list (first $) (printf "%s.%v" $path $key) $part) }}
{{- end }}
{{- else if kindIs "invalid" $value }}
{{- else if or (toString $value) (eq $path "spec.storageClassName") }}
{{- $_ := set (first .) $path (toString $value | default "\"\"") }}
{{- end }}
{{- end }}

{{/* The claims of a StatefulSet as JSON: their names in order, and the flattened fields of each. */}}
{{- define "tandem.claims" -}}
{{- $claims := dict "names" list "fields" dict }}
{{- range .spec.volumeClaimTemplates }}
{{- $fields := dict "spec.volumeMode" "Filesystem" }}
{{- include "tandem.flatten" (list $fields "metadata" .metadata) }}
{{- include "tandem.flatten" (list $fields "spec" .spec) }}
{{- $_ := set $claims "names" (append $claims.names (get $fields "metadata.name")) }}
{{- $_ := set $claims.fields (last $claims.names) $fields }}
{{- end }}
{{- toJson $claims }}
{{- end }}

{{/* How the claims of two versions of a StatefulSet differ, as JSON: (list old next). "changes" are for people, "raised" has the
new sizes by claim, and "kept" is the number of pods that both versions have. */}}
{{- define "tandem.claimChanges" -}}
{{- $old := include "tandem.claims" (first .) | fromJson }}
{{- $next := include "tandem.claims" (last .) | fromJson }}
{{- $changes := list }}
{{- $added := list }}
{{- $removed := list }}
{{- $raised := dict }}
{{- range $claim := concat $old.names $next.names | uniq }}
{{- if not (has $claim $old.names) }}
{{- $added = append $added $claim }}
{{- $changes = append $changes (printf "the claim %s is new" $claim) }}
{{- else if not (has $claim $next.names) }}
{{- $removed = append $removed $claim }}
{{- $changes = append $changes (printf "the claim %s is gone (its volumes remain, but no pod will use them)" $claim) }}
{{- else }}
{{- range $path := keys (get $old.fields $claim) (get $next.fields $claim) | uniq | sortAlpha }}
{{- $from := dig $claim $path "unset" $old.fields }}
{{- $to := dig $claim $path "unset" $next.fields }}
{{- $differs := ne $from $to }}
{{- $remark := " (only for new volumes; those that exist stay as they are)" }}
{{- if hasPrefix "spec.resources." $path }}{{/* 1Gi is 1024Mi. */}}
{{- $growth := subf (include "tandem.quantity" $to) (include "tandem.quantity" $from) }}
{{- $differs = ne $growth 0.0 }}
{{- if and (gt $growth 0.0) (eq $path "spec.resources.requests.storage") }}
{{- $_ := set $raised $claim $to }}
{{- $remark = "" }}
{{- end }}
{{- end }}
{{- /* A webhook or a post-renderer may have added these, and will add them again. A refusal would then never end. */}}
{{- $mayReturn := and (eq $to "unset") (regexMatch "^metadata[.]|ClassName$" $path) }}
{{- if and $differs (not $mayReturn) }}
{{- $changes = append $changes (printf "%s of the claim %s goes from %s to %s%s" $path $claim $from $to $remark) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- if and (not $changes) (not (deepEqual $old.names $next.names)) }}
{{- $changes = list (printf "the claims had the order %s" (join ", " $old.names)) }}
{{- end }}
{{- $replicas := int (first .).spec.replicas }}
{{- toJson (dict "name" (last .).metadata.name "changes" $changes "added" $added "removed" $removed "raised" $raised
  "kept" (min $replicas (dig "spec" "replicas" $replicas (last .))) "isScaled" (not (hasKey (last .).spec "replicas"))) }}
{{- end }}

{{/* The refusal of changed claims, with the steps that make the change: (list $ changes), with one item for each StatefulSet. */}}
{{- define "tandem.claimSteps" -}}
{{- $kubectl := printf "kubectl -n %s" (first .).Release.Namespace }}
{{- $enlarge := list }}
{{- $delete := list }}
{{- $scale := list }}
{{- $replace := list -}}
Kubernetes cannot change the volume claims of a StatefulSet. Nothing has changed.
{{- range $set := last . }}
{{- range .changes }}
- In {{ $set.name }}, {{ . }}.
{{- end }}
{{- range $claim, $size := .raised }}{{/* Volumes outlast their pods, and Helm may have no right to list them. */}}
{{- $find := printf "%s get pvc -o custom-columns=:metadata.name | grep -x '%s-%s-[0-9]*'" $kubectl $claim $set.name }}
{{- $patch := dict "spec" (dict "resources" (dict "requests" (dict "storage" $size))) | toJson }}
{{- $enlarge = append $enlarge (printf "%s | xargs %s patch pvc --patch '%s'" $find $kubectl $patch) }}
{{- end }}
{{- $delete = append $delete (printf "%s delete statefulset %s --cascade=orphan" $kubectl .name) }}
{{- if and .isScaled (ne (int .kept) 1) }}
{{- $scale = append $scale (printf "%s scale statefulset %s --replicas=%d" $kubectl .name (int .kept)) }}
{{- end }}
{{- range ternary (int .kept) 0 (not (empty .added)) | until }}
{{- $replace = append $replace (printf "%s delete pod %s-%d --ignore-not-found" $kubectl $set.name .) }}
{{- $replace = append $replace (printf "until %s wait --for=condition=Ready pod/%s-%d; do sleep 1; done" $kubectl $set.name .) }}
{{- end }}
{{- end }}

Set that back, or follow these steps.
{{- $number := 0 }}
{{- range list
  (list "Enlarge the volumes. If their storage class lacks allowVolumeExpansion, stop and keep the old size. Kubernetes also refuses a claim that is larger already, or not yet bound; then go on." $enlarge)
  (list "Delete each StatefulSet, but not its pods or volumes. Do not leave out --cascade=orphan." $delete)
  (list "Repeat this upgrade, without --wait, --atomic or --rollback-on-failure." nil)
  (list "Restore the number of pods. A StatefulSet that something else scales starts with one pod, and drains the others." $scale)
  (list "Replace one pod at a time, so that it gets its volume. Stop if one does not become ready." $replace) }}
{{- if or (last .) (kindIs "invalid" (last .)) }}
{{- $number = add1 $number }}
{{ $number }}. {{ first . }}
{{- range last . }}
    {{ . }}
{{- end }}
{{- end }}
{{- end }}

A later `helm rollback` past this change fails halfway, unless you first delete each StatefulSet in the same way.
See https://github.com/tandem-actors/tandem/blob/main/docs/kubernetes.md#change-the-volumes
{{- end }}
