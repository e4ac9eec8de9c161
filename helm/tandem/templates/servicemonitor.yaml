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
    {{- /* Beside servers, nodes have no certificate. */}}
    {{- range $port := ternary (list "http") (list "http" "http-plain") (not $.Values.server.enabled) }}
    - port: {{ $port }}
      path: /metrics
      {{- if not $.Values.insecure }}
      authorization: {credentials: {name: {{ include "tandem.keys" $ }}, key: metrics-token}}
      {{- end }}
      {{- with and $.Values.server.enabled (eq $port "http") (include "tandem.keys" $) | default (include "tandem.tls" $) }}
      scheme: https
      tlsConfig: {ca: {secret: {name: {{ . }}, key: ca.crt}}, serverName: {{ include "tandem.fullname" $ }}-registrar}
      {{- end }}
      {{- with $.Values.serviceMonitor.interval }}
      interval: {{ . }}
      {{- end }}
    {{- end }}
    {{- if include "tandem.goGroups" $ | fromJsonArray }}
    - port: http-go
      path: /metrics
      {{- with .interval }}
      interval: {{ . }}
      {{- end }}
    {{- end }}
{{- end }}
{{- end }}
{{ end -}}
