{{- include "tandem.render" (list . "servicemonitor") }}
{{- define "tandem.objects.servicemonitor" }}
{{- with .Values.serviceMonitor }}
{{- if .enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "tandem.fullname" $ }}
  {{- with $.Values.commonAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
  labels: {{- merge (dict) .labels (include "tandem.labels" $ | fromYaml) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "tandem.selectorLabels" $ | nindent 6 }}
      tandem-metrics: "true"
  endpoints:
    {{- $seen := dict }}{{/* One endpoint covers the ports of that name in all services. */}}
    {{- range include "tandem.scraped" $ | fromJsonArray }}
    {{- if not (hasKey $seen .name) }}
    {{- $_ := set $seen .name true }}
    - port: {{ .name }}
      path: /metrics
      {{- if .token }}
      authorization: {credentials: {name: {{ include "tandem.keys" $ }}, key: metrics-token}}
      {{- end }}
      {{- with .ca }}
      scheme: https
      tlsConfig: {ca: {secret: {name: {{ . }}, key: ca.crt}}, serverName: {{ include "tandem.fullname" $ }}-registrar}
      {{- end }}
      {{- with $.Values.serviceMonitor.interval }}
      interval: {{ . }}
      {{- end }}
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}
{{ end -}}
