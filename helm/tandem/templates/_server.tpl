{{/* With server.enabled, the pods of the registrars run `tandem server`. This file has what only those need. */}}

{{/* The host:port by which machines and people reach the servers. */}}
{{- define "tandem.serverAddress" -}}
{{- $hosts := list -}}
{{- with .Values.registrar }}
{{- $hosts = concat (and .ingress.enabled .ingress.hosts | default list) (and .httpRoute.enabled .httpRoute.hostnames | default list) }}
{{- end }}
{{- $address := .Values.server.address }}
{{- range $hosts }}
{{- if not (or $address (contains "*" .)) }}{{ $address = printf "%s:443" . }}{{ end }}
{{- end }}
{{- $port := default 8400 .Values.registrar.service.port | int }}
{{- with .Values.registrar }}
{{- if not $address }}
{{- else if $.Values.server.nodePort }}{{ if eq .service.type "NodePort" }}{{ $port = int $.Values.server.nodePort }}{{ end }}
{{- else if and (eq .service.type "ClusterIP") (or .ingress.enabled .httpRoute.enabled) }}{{ $port = 443 }}
{{- end }}
{{- end }}
{{- $address = default (printf "%s-server.%s.svc" (include "tandem.fullname" .) .Release.Namespace) $address }}
{{- $address }}{{ if not (contains ":" $address) }}:{{ $port }}{{ end }}
{{- end }}

{{/* The arguments of a server that a registrar does not have. */}}
{{- define "tandem.serverArgs" -}}
{{- $name := include "tandem.fullname" . -}}
{{- $names := list (printf "$(POD_NAME).%s-registrar-headless" $name) -}}
{{- range list "registrar" "server" }}
{{- $service := printf "%s-%s" $name . }}
{{- $names = concat $names (list $service (printf "%s.%s" $service $.Release.Namespace) (printf "%s.%s.svc" $service $.Release.Namespace)) }}
{{- end -}}
- --keys-from=/etc/tandem/keys
- --peers={{ $name }}-registrar-headless
- --voters={{ .Values.registrar.replicas }}
- --front={{ include "tandem.serverAddress" . }}
- --certificate-names={{ join "," $names }}
- --join-timeout=2m
- --drain-grace={{ .Values.server.drainGrace }}
{{- range .Values.gateway.allowOrigins }}
- {{ printf "--allow-origin=%s" . | quote }}
{{- end }}
{{- end }}

{{/* Refuses values that servers cannot have. */}}
{{- define "tandem.checkServer" -}}
{{- $gateway := include "tandem.isPublic" .Values.gateway }}
{{- with .Values.gateway.service }}{{ $gateway = or $gateway .port .loadBalancerSourceRanges .appProtocol }}{{ end }}
{{- range list
  (list .Values.insecure "servers always have keys; set insecure=false")
  (list .Values.nats.url "servers have their own NATS; remove nats.url")
  (list (ne .Values.realm "default") "servers and the machines that join have the realm default; remove realm")
  (list (include "tandem.tls" .) "servers make their own certificates; remove tls, and give your certificate to registrar.ingress")
  (list $gateway "the gateway is at /gateway of the servers' port; set registrar.service, .ingress or .httpRoute in place of those of gateway")
  (list (and .Values.server.nodePort (eq .Values.registrar.service.type "ClusterIP")) "server.nodePort needs registrar.service.type=NodePort") }}
{{- if first . }}{{ fail (printf "server.enabled: %s" (last .)) }}{{ end }}
{{- end }}
{{- with $secret := lookup "v1" "Secret" .Release.Namespace (include "tandem.keys" .) }}
{{- range $file := list "ca.crt" "ca.key" "node-tokens" }}
{{- if not (hasKey (default dict $secret.data) $file) }}
{{- fail (printf "server.enabled: the Secret %s has no %s. Add it as the chart's README says under \"Your own keys\", or uninstall the release that has made this Secret." (include "tandem.keys" $) $file) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Refuses to turn running registrars into servers, or back: (list $ statefulSet). Pods with and without TLS do not mix. */}}
{{- define "tandem.checkMode" -}}
{{- $root := first . -}}
{{- $wasServer := has "server" (default list (first (last .).spec.template.spec.containers).args) -}}
{{- if ne $wasServer (not (empty $root.Values.server.enabled)) }}
{{- $advice := "To move to servers and keep the queue, follow https://github.com/tandem-actors/tandem/blob/main/docs/kubernetes-servers.md" }}
{{- if $wasServer }}
{{- $advice = "Set server.enabled=true. Or let running work end, make a backup, uninstall the release, and install it again with registrar.persistence.enabled=true." }}
{{- end }}
{{- fail (printf "server.enabled was %t, and cannot change in a running release, whose old and new pods could not reach each other. Nothing has changed. %s" $wasServer $advice) }}
{{- end }}
{{- end }}
