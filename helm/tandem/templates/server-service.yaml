{{- include "tandem.render" (list . "server-service") }}
{{- define "tandem.objects.server-service" }}
{{- if .Values.server.enabled }}
{{- $name := printf "%s-server" (include "tandem.fullname" .) }}
{{- $service := .Values.registrar.service }}
{{- $port := default 8400 $service.port | int }}
{{- /* Machines take the port 4222 if it answers, so this service must not have it. */}}
{{- $nginx := dict }}
{{- range $key, $value := dict "backend-protocol" "HTTPS" "proxy-read-timeout" "3600" "proxy-send-timeout" "3600" "proxy-body-size" "0" "proxy-request-buffering" "off" }}
{{- $_ := set $nginx (printf "nginx.ingress.kubernetes.io/%s" $key) $value }}
{{- end }}
{{- $exposed := deepCopy (pick .Values.registrar "ingress" "httpRoute") }}
{{- $_ := set $exposed.ingress "annotations" (merge (default dict $exposed.ingress.annotations) $nginx) }}
{{- $annotations := deepCopy (default dict $service.annotations) }}
{{- if (.Values.server.traefik).enabled }}{{/* Traefik reads this from the service, and collapses repeated dashes in its names. */}}
{{- $transport := regexReplaceAll "-+" (printf "%s-%s@kubernetescrd" .Release.Namespace $name) "-" }}
{{- $_ := merge $annotations (dict "traefik.ingress.kubernetes.io/service.serverstransport" $transport) }}
{{- end }}
{{- $_ := set $exposed.httpRoute "timeouts" (dict "request" "0s") -}}
# The one port, for people, programs and the machines that join.
apiVersion: v1
kind: Service
metadata:
  {{- include "tandem.metadata" (list . $name "registrar" $annotations) | nindent 2 }}
spec:
  {{- include "tandem.serviceType" (list $service "registrar.service") | nindent 2 }}
  {{- if eq (int .Values.registrar.replicas) 1 }}
  publishNotReadyAddresses: true # There is no other to go to while it drains.
  {{- end }}
  selector:
    {{- include "tandem.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: registrar
  ports:
    - {name: https, port: {{ $port }}, targetPort: http, appProtocol: {{ default "https" $service.appProtocol | quote }}{{ with .Values.server.nodePort }}, nodePort: {{ . }}{{ end }}}
{{ include "tandem.expose" (list . $exposed $name $port "registrar") }}
{{- if (.Values.server.traefik).enabled }}
---
# Traefik would otherwise expect a certificate of a public authority, for the address of the pod.
apiVersion: traefik.io/v1alpha1
kind: ServersTransport
metadata:
  {{- include "tandem.metadata" (list . $name "registrar") | nindent 2 }}
spec:
  serverName: {{ $name }}
  rootCAs: [{secret: {{ include "tandem.keys" . | quote }}}]
{{- end }}
{{- if (.Values.server.backendTLSPolicy).enabled }}
---
# Tells a Gateway to use TLS for the servers, and how to verify them.
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata:
  {{- include "tandem.metadata" (list . $name "registrar") | nindent 2 }}
spec:
  targetRefs: [{group: "", kind: Service, name: {{ $name }}}]
  validation:
    hostname: {{ $name }}
    caCertificateRefs:
      {{- with .Values.server.backendTLSPolicy.caConfigMap }}
      - {group: "", kind: ConfigMap, name: {{ quote . }}}
      {{- else }}
      - {group: "", kind: Secret, name: {{ include "tandem.keys" . | quote }}}
      {{- end }}
{{- end }}
{{- end }}
{{ end -}}
