{{- include "tandem.complete" . }}
{{- $name := include "tandem.fullname" . }}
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
    - {name: {{ ternary "http" "http-plain" (not .Values.server.enabled) }}, port: 8080, targetPort: http}
    {{- if include "tandem.goGroups" . | fromJsonArray }}
    - {name: http-go, port: 8401, targetPort: http-go}
    {{- end }}
{{- end }}
{{- if $gateway }}
---
# The cluster's actors by HTTP, for programs in any language.
apiVersion: v1
kind: Service
metadata:
  {{- include "tandem.metadata" (list . (printf "%s-gateway" $name) "gateway" .Values.gateway.service.annotations) | nindent 2 }}
spec:
  type: {{ .Values.gateway.service.type }}
  selector:
    {{- include "tandem.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: node
    tandem-gateway: "true"
  ports:
    - {name: http, port: 8080, targetPort: http}
{{ include "tandem.expose" (list . .Values.gateway (printf "%s-gateway" $name) 8080 "gateway") }}
{{- end }}
