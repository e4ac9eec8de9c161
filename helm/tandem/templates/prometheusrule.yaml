{{- include "tandem.complete" . }}
{{- with .Values.serviceMonitor }}
{{- if .alerts -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "tandem.fullname" $ }}
  {{- with $.Values.commonAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
  labels: {{- merge (dict) .labels (include "tandem.labels" $ | fromYaml) | toYaml | nindent 4 }}
spec: {{- $.Files.Get "alerts.yaml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
{{- end }}
