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
    {{- $pages := include "tandem.scraped" $ | fromJsonArray }}
    {{- range $pages }}
    {{- if and $.Values.server.enabled (eq .pods "registrar") }}{{/* The node and the gateway of a server have a page of their own. */}}
    {{- $pages = append $pages (merge (dict "prefix" "/gateway") .) }}
    {{- end }}
    {{- end }}
    {{- $seen := dict }}{{/* One endpoint covers the ports of that name in all services. */}}
    {{- range $pages }}
    {{- if not (hasKey $seen (print .name .prefix)) }}
    {{- $_ := set $seen (print .name .prefix) true }}
    - port: {{ .name }}
      path: {{ default "" .prefix }}/metrics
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
      {{- if .prefix }}
      relabelings: [{action: replace, targetLabel: endpoint, replacement: gateway}] # Otherwise both pages would have one series up.
      {{- end }}
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}
{{ end -}}
