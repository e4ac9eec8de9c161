{{/* The type of a service, and who may reach it: (list service path), where path names these values in an error. */}}
{{- define "tandem.serviceType" -}}
{{- $type := default "ClusterIP" (first .).type -}}
type: {{ $type }}
{{- with (first .).loadBalancerSourceRanges }}
{{- if ne $type "LoadBalancer" }}
{{- fail (printf "%s.loadBalancerSourceRanges cannot restrict a %s service; set type=LoadBalancer, or use networkPolicy.httpFrom, which restricts all HTTP ports of the release and must name all of their users" (last $) $type) }}
{{- end }}
loadBalancerSourceRanges: {{ toJson . }}
{{- end }}
{{- end }}

{{/* Not empty if a port is offered outside of Kubernetes. The argument is the value registrar, gateway, or go of a group. */}}
{{- define "tandem.isPublic" -}}
{{- if or (dig "ingress" "enabled" false .) (dig "httpRoute" "enabled" false .) (ne (dig "service" "type" "ClusterIP" .) "ClusterIP") }}true{{ end }}
{{- end }}

{{/* The Ingress and the HTTPRoute of a service: (list $ values service port component), if its values want them. */}}
{{- define "tandem.expose" -}}
{{- $root := index . 0 -}}
{{- $values := index . 1 -}}
{{- $name := index . 2 -}}
{{- $port := index . 3 -}}
{{- $component := index . 4 -}}
{{- with $values.ingress }}
{{- if .enabled }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "tandem.metadata" (list $root $name $component .annotations) | nindent 2 }}
spec:
  {{- with .className }}
  ingressClassName: {{ . | quote }}
  {{- end }}
  {{- with .tls }}
  tls: {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    {{- range default (list "") .hosts }}
    - {{- with . }}
      host: {{ . | quote }}
      {{- end }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend: {service: {name: {{ $name }}, port: {number: {{ $port }}}}}
    {{- end }}
{{- end }}
{{- end }}
{{- with $values.httpRoute }}
{{- if .enabled }}
{{- if not .parentRefs }}
{{- fail (printf "%s.httpRoute.parentRefs: name the Gateway that serves the route, like [{name: public}]" $component) }}
{{- end }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  {{- include "tandem.metadata" (list $root $name $component .annotations) | nindent 2 }}
spec:
  parentRefs: {{- toYaml .parentRefs | nindent 4 }}
  {{- with .hostnames }}
  hostnames: {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    - backendRefs: [{name: {{ $name }}, port: {{ $port }}}]
      {{- with .timeouts }}
      timeouts: {{ toJson . }}
      {{- end }}
{{- end }}
{{- end }}
{{- end }}
