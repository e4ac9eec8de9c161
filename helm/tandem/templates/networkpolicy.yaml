{{- include "tandem.render" (list . "networkpolicy") }}
{{- define "tandem.objects.networkpolicy" }}
{{- if .Values.networkPolicy.enabled }}
{{- $name := include "tandem.fullname" . -}}
# Nothing comes in but from the pods of this release, and what the policies below add.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "tandem.metadata" (list . $name "") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "tandem.selectorLabels" . | nindent 6 }}
  policyTypes: [Ingress{{ if .Values.networkPolicy.egress.enabled }}, Egress{{ end }}]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{- include "tandem.selectorLabels" . | nindent 14 }}
    - from:
        {{- include "tandem.friends" . | nindent 8 }}
      ports: # They take part in the membership, and connect to nodes directly.
        - {port: 7947}
        - {port: 7947, protocol: UDP}
        - {port: 7949}
  {{- if .Values.networkPolicy.egress.enabled }}
  egress:
    - to:
        - podSelector:
            matchLabels:
              {{- include "tandem.selectorLabels" . | nindent 14 }}
        {{- include "tandem.friends" . | nindent 8 }}
    - ports: # DNS, wherever it is; in OpenShift its pods have the second port.
        - {port: 53, protocol: UDP}
        - {port: 53}
        - {port: 5353, protocol: UDP}
        - {port: 5353}
    {{- with .Values.networkPolicy.egress.extra }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- end }}
{{- $goGroups := include "tandem.goGroups" . | fromJsonArray }}
{{- /* Without metricsFrom, Prometheus may be anywhere. These ports ask for a token. */}}
{{- $isScrapedByAll := and .Values.serviceMonitor.enabled (not .Values.insecure) (not .Values.networkPolicy.metricsFrom) }}
{{- range $component, $ports := dict "registrar" (ternary (list 8400) (list 4222 8400) (not (empty .Values.nats.url))) "node" (list 8080) }}
{{- $values := ternary $.Values.registrar $.Values.gateway (eq $component "registrar") }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "tandem.metadata" (list $ (printf "%s-%s" $name $component) $component) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "tandem.selectorLabels" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $component }}
    {{- if and $goGroups (eq $component "node") }}
    matchExpressions: # In a Go program, port 8080 is no gateway, and may ask for no token.
      - {key: tandem-group, operator: NotIn, values: {{ toJson $goGroups }}}
    {{- end }}
  policyTypes: [Ingress]
  ingress:
    - from:
        {{- include "tandem.friends" $ | nindent 8 }}
      ports:
        {{- range $ports }}
        - {port: {{ . }}}
        {{- end }}
    {{- with $.Values.networkPolicy.httpFrom }}
    - from: {{- toYaml . | nindent 8 }}
      ports: [{port: {{ last $ports }}}]
    {{- else }}
    {{- if or (include "tandem.isPublic" $values) $isScrapedByAll }}
    - ports: [{port: {{ last $ports }}}] # It is there for others; networkPolicy.httpFrom says for whom.
    {{- end }}
    {{- end }}
    {{- if $.Values.networkPolicy.metricsFrom }}
    {{- include "tandem.metricsRule" (list $ $component) | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Who may use the cluster without being of this release. */}}
{{- define "tandem.friends" -}}
- podSelector:
    matchLabels:
      {{ include "tandem.fullname" . }}-client: "true"
{{- with .Values.networkPolicy.extraFrom }}
{{ toYaml . }}
{{- end }}
{{- end }}
