{{- include "tandem.render" (list . "nodes-service") }}
{{- define "tandem.objects.nodes-service" }}
{{- $name := include "tandem.fullname" . }}
{{- $http := ternary "http" "https" (empty (include "tandem.tls" .)) }}
{{- $some := false }}
{{- $gateway := false }}
{{- range include "tandem.groups" . | fromJson }}
{{- $some = or $some .exists }}
{{- $gateway = or $gateway (and .on .gateway) }}
{{- end }}
{{- if $some }}
---
# The names of nodes in stateful sets, and all nodes for who collects metrics.
apiVersion: v1
kind: Service
metadata:
  {{- include "tandem.metadata" (list . (printf "%s-nodes" $name) "node") | nindent 2 }}
    tandem-metrics: "true"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "tandem.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: node
  ports:
    - {name: {{ ternary "http" "http-plain" (not .Values.server.enabled) }}, port: 8080, targetPort: http, appProtocol: {{ $http }}}
    {{- if include "tandem.goGroups" . | fromJsonArray }}
    - {name: http-go, port: 8401, targetPort: http-go, appProtocol: http}
    {{- end }}
{{- end }}
{{- if $gateway }}
{{- $port := default 8080 .Values.gateway.service.port | int }}
---
# The cluster's actors by HTTP, for programs in any language.
apiVersion: v1
kind: Service
metadata:
  {{- include "tandem.metadata" (list . (printf "%s-gateway" $name) "gateway" .Values.gateway.service.annotations) | nindent 2 }}
spec:
  {{- include "tandem.serviceType" (list .Values.gateway.service "gateway.service") | nindent 2 }}
  selector:
    {{- include "tandem.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: node
    tandem-gateway: "true"
  ports:
    - {name: http, port: {{ $port }}, targetPort: http, appProtocol: {{ default $http .Values.gateway.service.appProtocol | quote }}}
{{ include "tandem.expose" (list . .Values.gateway (printf "%s-gateway" $name) $port "gateway") }}
{{- end }}
{{ end -}}
