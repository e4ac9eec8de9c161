{{- include "tandem.complete" . }}
{{- $name := printf "%s-registrar" (include "tandem.fullname" .) }}
{{- $embedded := not .Values.nats.url }}
{{- /* Servers have a further service, which takes these values. */}}
{{- $service := ternary .Values.registrar.service (dict "type" "ClusterIP") (not .Values.server.enabled) -}}
# For nodes, programs and browsers.
apiVersion: v1
kind: Service
metadata:
  {{- include "tandem.metadata" (list . $name "registrar" $service.annotations) | nindent 2 }}
spec:
  type: {{ $service.type }}
  {{- if eq (int .Values.registrar.replicas) 1 }}
  publishNotReadyAddresses: true # There is no other to go to, and after a restart nodes must be back within seconds.
  {{- end }}
  selector:
    {{- include "tandem.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: registrar
  ports:
    - {name: http, port: 8400, targetPort: http}
    {{- if $embedded }}
    - {name: nats, port: 4222, targetPort: nats}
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
    - {name: http, port: 8400, targetPort: http}
    - {name: gossip, port: 7946, targetPort: gossip}
    - {name: gossip-udp, port: 7946, targetPort: gossip-udp, protocol: UDP}
    {{- if $embedded }}
    - {name: nats, port: 4222, targetPort: nats}
    {{- end }}
{{- if not .Values.server.enabled }}
{{ include "tandem.expose" (list . .Values.registrar $name 8400 "registrar") }}
{{- end }}
