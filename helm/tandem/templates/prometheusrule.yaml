{{- include "tandem.render" (list . "prometheusrule") }}
{{- define "tandem.objects.prometheusrule" }}
{{- if (.Values.prometheusRule).enabled }}
{{- $name := include "tandem.fullname" . }}
{{- $metadata := include "tandem.metadata" (list . $name "") | fromYaml }}
{{- $_ := mergeOverwrite $metadata.labels (default dict .Values.prometheusRule.labels) }}
{{- $rules := .Files.Get "files/alerts.yaml" }}
{{- if not (contains "tandem" $name) }}{{/* TandemNodeDown knows a node that has never started only by the name of its service. */}}
{{- $rules = replace `job=~"tandem|` (printf `job=~"tandem|%s-nodes|` $name) $rules }}
{{- end -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- toYaml $metadata | nindent 2 }}
spec: {{- nindent 2 $rules }}
{{- end }}
{{ end -}}
