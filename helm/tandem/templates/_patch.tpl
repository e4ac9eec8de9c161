{{/* The objects of the template tandem.objects.NAME, with the user's patches: (list $ NAME). patches.yaml must list NAME. */}}
{{- define "tandem.render" -}}
{{- $root := first . }}
{{- include "tandem.complete" $root }}
{{- $text := include (print "tandem.objects." (last .)) $root }}
{{- if not $root.Values.patches }}
{{- $text }}
{{- else }}
{{- range splitList "\n---\n" $text }}
{{- with $object := fromYaml (print . "\n") }}
{{- with .Error }}{{ fail (printf "%s.yaml: %s" (last $) .) }}{{ end }}
{{- $name := .metadata.name }}
{{- range $i, $patch := $root.Values.patches }}
{{- if and (eq .kind $object.kind) (eq (dig "metadata" "name" $name .) $name) }}
{{- include "tandem.patchMap" (list $object . (printf "patches[%d] for %s %s: " $i .kind $name)) }}
{{- end }}
{{- end }}
---
{{ toYaml $object }}
{{ end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Merges a patch into a map, in place: (list map patch path), where path begins an error. Helm's mergeOverwrite would replace
a whole list of containers to change one field. */}}
{{- define "tandem.patchMap" -}}
{{- $map := first . }}
{{- $shapes := dict "map" "a map" "slice" "a list" }}
{{- range $field, $new := index . 1 }}
{{- $path := print (last $) "." $field }}
{{- $old := index $map $field }}
{{- $oldShape := get $shapes (kindOf $old) | default "a single value" }}
{{- $newShape := get $shapes (kindOf $new) | default "a single value" }}
{{- if hasPrefix "$" $field }}
{{- fail (printf "%s is not supported here. Remove a field with null, and a named item of a list with `$patch: delete`." $path) }}
{{- else if kindIs "invalid" $new }}
{{- $_ := unset $map $field }}
{{- else if and (ne $oldShape $newShape) (not (kindIs "invalid" $old)) }}
{{- fail (printf "%s must be %s, but the patch has %s" $path $oldShape $newShape) }}
{{- else if kindIs "map" $new }}
{{- $_ := set $map $field (default dict $old) }}
{{- include "tandem.patchMap" (list (get $map $field) $new $path) }}
{{- else if kindIs "slice" $new }}
{{- include "tandem.patchList" (list $map $field $new $path) }}
{{- else }}
{{- $_ := set $map $field $new }}
{{- end }}
{{- end }}
{{- end }}

{{/* Patches the list in a field of a map: (list map field patch path). Items with names are merged, and other lists are replaced. */}}
{{- define "tandem.patchList" -}}
{{- $items := index (first .) (index . 1) | default list }}
{{- $patch := index . 2 }}
{{- $path := last . }}
{{- $key := "" }}
{{- if and $patch (kindIs "map" (first $items)) }}
{{- range list "name" "mountPath" "alert" }}{{/* The last one wins, because two mounts may name the same volume. */}}
{{- if hasKey (first $items) . }}{{ $key = . }}{{ end }}
{{- end }}
{{- end }}
{{- if not $key }}{{ $items = list }}{{ end }}
{{- range $i, $new := $patch }}
{{- $where := printf "%s[%d]" $path $i }}
{{- $old := dict }}
{{- if $key }}
{{- if not (and (kindIs "map" $new) (get $new $key)) }}
{{- fail (printf "%s needs the field %s, by which the items of this list are matched" $where $key) }}
{{- end }}
{{- range $items }}{{ if deepEqual (get . $key) (get $new $key) }}{{ $old = . }}{{ end }}{{ end }}
{{- end }}
{{- if not (kindIs "map" $new) }}
{{- $items = append $items $new }}
{{- else if deepEqual (get $new "$patch") "delete" }}
{{- if not $old }}{{ fail (printf "%s deletes nothing: the list has no item of that name" $where) }}{{ end }}
{{- $items = without $items $old }}
{{- else }}
{{- if not $old }}{{ $items = append $items $old }}{{ end }}
{{- include "tandem.patchMap" (list $old $new $where) }}
{{- end }}
{{- end }}
{{- $_ := set (first .) (index . 1) $items }}
{{- end }}
