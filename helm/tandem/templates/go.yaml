{{- include "tandem.render" (list . "go") }}
{{- define "tandem.objects.go" }}
{{- range $group := include "tandem.groups" . | fromJson }}
{{- if .isGo }}
{{- $selector := merge (dict "app.kubernetes.io/component" "node" "tandem-group" .group) (include "tandem.selectorLabels" $ | fromYaml) }}
{{- $ports := dict "8401" false }}
{{- if .go.port }}
{{- $service := default dict .go.service }}
{{- $port := default .go.port $service.port | int }}
{{- $_ := set $ports (toString (int .go.port)) (include "tandem.isPublic" .go) }}
---
# The port of the Go program itself.
apiVersion: v1
kind: Service
metadata:
  {{- include "tandem.metadata" (list $ .name "node" $service.annotations) | nindent 2 }}
spec:
  {{- include "tandem.serviceType" (list $service (printf "nodes.%s.go.service" .group)) | nindent 2 }}
  selector: {{- toYaml $selector | nindent 4 }}
  ports:
    - {name: app, port: {{ $port }}, targetPort: app{{ with $service.appProtocol }}, appProtocol: {{ quote . }}{{ end }}}
{{ include "tandem.expose" (list $ .go .name $port "node") }}
{{- end }}
{{- if $.Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "tandem.metadata" (list $ (printf "%s-go-%s" (include "tandem.fullname" $) .group) "node") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    {{- range $port, $isPublic := $ports }}
    - ports: [{port: {{ $port }}}]
      {{- if or $.Values.networkPolicy.httpFrom (not $isPublic) }}
      from:
        {{- include "tandem.friends" $ | nindent 8 }}
        {{- with $.Values.networkPolicy.httpFrom }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
    {{- end }}
    {{- if $.Values.networkPolicy.metricsFrom }}
    {{- include "tandem.metricsRule" (list $ "go") | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
{{ end -}}
