{{- include "tandem.render" (list . "registrar-service") }}
{{- define "tandem.objects.registrar-service" }}
{{- $name := printf "%s-registrar" (include "tandem.fullname" .) }}
{{- $embedded := not .Values.nats.url }}
{{- $http := ternary "http" "https" (empty (include "tandem.hasHTTPS" .)) }}
{{- /* Servers have a further service, which takes these values. */}}
{{- $service := ternary .Values.registrar.service (dict "type" "ClusterIP") (not .Values.server.enabled) -}}
# For nodes, programs and browsers.
apiVersion: v1
kind: Service
metadata:
  {{- include "tandem.metadata" (list . $name "registrar" $service.annotations) | nindent 2 }}
spec:
  {{- include "tandem.serviceType" (list $service "registrar.service") | nindent 2 }}
  {{- if eq (int .Values.registrar.replicas) 1 }}
  publishNotReadyAddresses: true # There is no other to go to, and after a restart nodes must be back within seconds.
  {{- end }}
  selector:
    {{- include "tandem.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: registrar
  ports:
    - {name: http, port: 8400, targetPort: http, appProtocol: {{ default $http $service.appProtocol | quote }}}
    {{- if ne (default 8400 $service.port | int) 8400 }}{{/* Commands in the pods still need 8400. */}}
    - {name: public, port: {{ int $service.port }}, targetPort: http, appProtocol: {{ default $http $service.appProtocol | quote }}}
    {{- end }}
    {{- if $embedded }}{{/* A NATS server speaks first, and in plain text even with TLS, so a mesh must not wait for the client. */}}
    - {name: nats, port: 4222, targetPort: nats, appProtocol: tcp}
    {{- end }}
---
# By this name the registrars find each other, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "tandem.metadata" (list . (printf "%s-headless" $name) "registrar") | nindent 2 }}
    tandem-metrics: "true"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "tandem.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: registrar
  ports:
    - {name: http, port: 8400, targetPort: http, appProtocol: {{ $http }}}
    - {name: gossip, port: 7946, targetPort: gossip, appProtocol: tcp}
    - {name: gossip-udp, port: 7946, targetPort: gossip-udp, protocol: UDP, appProtocol: udp}
    {{- if $embedded }}
    - {name: nats, port: 4222, targetPort: nats, appProtocol: tcp}
    {{- end }}
{{- if not .Values.server.enabled }}
{{ include "tandem.expose" (list . .Values.registrar $name 8400 "registrar") }}
{{- end }}
{{ end -}}
