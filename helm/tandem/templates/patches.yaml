{{- /* Refuses a patch that matches nothing. Each file sees only its own objects, so this one renders them all again. */}}
{{- if .Values.patches }}
{{- include "tandem.complete" . }}
{{- $names := dict }}
{{- if include "tandem.keysCreator" . }}{{/* The Secret is not rendered if it exists, or if a Job creates it. */}}
{{- $_ := set $names "Secret" (list (include "tandem.keys" .)) }}
{{- end }}
{{- range list
  "certificate" "go" "handover" "keys" "keys-job" "networkpolicy" "nodes" "nodes-service" "prometheusrule"
  "registrar" "registrar-service" "server-service" "serviceaccount" "servicemonitor" "tests/context" }}
{{- range include (print "tandem.objects." .) $ | splitList "\n---\n" }}
{{- with fromYaml . }}
{{- $_ := set $names .kind (append (get $names .kind | default list) .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- range $i, $patch := .Values.patches }}
{{- $name := dig "metadata" "name" "" . }}
{{- if not (hasKey $names .kind) }}
{{- fail (printf "patches[%d] matches nothing: with these values, the chart has no %s to patch. Choose one of %s." $i .kind (keys $names | sortAlpha | join ", ")) }}
{{- else if and $name (not (has $name (get $names .kind))) }}
{{- fail (printf "patches[%d] matches nothing: there is no %s named %s. Choose one of %s." $i .kind $name (get $names .kind | uniq | sortAlpha | join ", ")) }}
{{- end }}
{{- end }}
{{- end }}
