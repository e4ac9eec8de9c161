{{/* The ports at which Prometheus collects metrics, as JSON. The ServiceMonitor and the network policies both follow this list.
Each has its pods (registrar, node or go), its number, its name in their service, whether it asks for a token, and the Secret
with its authority if it has TLS. Beside servers, nodes have no certificate. */}}
{{- define "tandem.scraped" -}}
{{- $isServer := not (empty .Values.server.enabled) }}
{{- $token := not .Values.insecure }}
{{- $tls := include "tandem.tls" . }}
{{- $ports := list
  (dict "pods" "registrar" "port" 8400 "name" "http" "token" $token "ca" (ternary (include "tandem.keys" .) $tls $isServer))
  (dict "pods" "node" "port" 8080 "name" (ternary "http-plain" "http" $isServer) "token" $token "ca" $tls) }}
{{- if include "tandem.goGroups" . | fromJsonArray }}
{{- $ports = append $ports (dict "pods" "go" "port" 8401 "name" "http-go") }}
{{- end }}
{{- toJson $ports }}
{{- end }}

{{/* The rule of a network policy that admits networkPolicy.metricsFrom to those ports of some pods: (list $ pods). */}}
{{- define "tandem.metricsRule" -}}
- from: {{- toYaml (first .).Values.networkPolicy.metricsFrom | nindent 4 }}
  ports:
    {{- range include "tandem.scraped" (first .) | fromJsonArray }}
    {{- if eq .pods (last $) }}
    - {port: {{ .port }}}
    {{- end }}
    {{- end }}
{{- end }}
