{{/* Refuses values that each may be, but not together, and says what would be right. */}}
{{- define "tandem.check" -}}
{{- if .Values.server.enabled }}
{{- include "tandem.checkServer" . }}
{{- else if or (.Values.server.traefik).enabled (.Values.server.backendTLSPolicy).enabled }}
{{- fail "server.traefik and server.backendTLSPolicy are only for servers; remove them, or install with server.enabled=true" }}
{{- end }}
{{- if eq (int .Values.registrar.replicas) 2 }}
{{- fail "registrar.replicas=2: of two, neither can tell whether the other died or itself was cut off; take 1 or 3" }}
{{- end }}
{{- if eq (int .Values.registrar.service.port) 4222 }}
{{- fail "registrar.service.port=4222: nodes expect NATS at that port; choose another" }}
{{- end }}
{{- if and .Values.nats.url (not .Values.nats.credentials.secret) (not .Values.insecure) }}
{{- fail (printf "nats.url=%s: say in nats.credentials.secret who the cluster is there; if everybody may connect, insecure=true admits that" .Values.nats.url) }}
{{- end }}
{{- if and .Values.nats.credentials.secret (not .Values.nats.url) }}
{{- fail "nats.credentials is for a NATS that exists already: say in nats.url where; the registrars' own has the cluster's keys" }}
{{- end }}
{{- if and .Values.tls.secret .Values.tls.issuerRef }}
{{- fail (printf "tls: cert-manager would overwrite the Secret %s; set either tls.secret or tls.issuerRef" .Values.tls.secret) }}
{{- end }}
{{- if and .Values.insecure (include "tandem.tls" .) }}
{{- fail "tls: certificates are part of the cluster's keys, and insecure=true runs without those; set insecure=false" }}
{{- end }}
{{- if and (include "tandem.tls" .) (contains "nats://" .Values.nats.url) }}
{{- fail (printf "nats.url=%s: with tls its processes want TLS of that NATS, too, by the authority in ca.crt; say tls:// if it has that" .Values.nats.url) }}
{{- end }}
{{- if .Values.insecure }}
{{- range $name, $values := dict "gateway" .Values.gateway "registrar" .Values.registrar }}
{{- if include "tandem.isPublic" $values }}
{{- fail (printf "%s: with insecure=true whoever reaches its service may run and cancel everything, so it is not shown outside of the cluster; use kubectl port-forward" $name) }}
{{- end }}
{{- end }}
{{- end }}
{{- with .Values.networkPolicy }}
{{- if and .enabled $.Values.serviceMonitor.enabled (not (or .metricsFrom .httpFrom .extraFrom)) }}
{{- $advice := "say in networkPolicy.metricsFrom where Prometheus is, like [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]" }}
{{- if $.Values.insecure }}
{{- fail (print "serviceMonitor: with insecure=true not everybody may come in to collect metrics; " $advice) }}
{{- else if include "tandem.goGroups" $ | fromJsonArray }}
{{- fail (print "serviceMonitor: the metrics of a Go program need no token, so they are not open to everybody; " $advice) }}
{{- end }}
{{- end }}
{{- end }}
{{- with .Values.networkPolicy.egress }}
{{- if and .enabled (not $.Values.networkPolicy.enabled) }}
{{- fail "networkPolicy.egress: there is no policy with networkPolicy.enabled=false, so everything may go out; set both or none" }}
{{- end }}
{{- if and .enabled $.Values.nats.url (not .extra) }}
{{- fail (printf "networkPolicy.egress: nothing could reach %s; say in networkPolicy.egress.extra where it is" $.Values.nats.url) }}
{{- end }}
{{- if and .enabled (default dict $.Values.registrar.database).secret (not .extra) }}
{{- fail "networkPolicy.egress: no registrar could reach the database; say in networkPolicy.egress.extra where it is" }}
{{- end }}
{{- end }}
{{- include "tandem.checkResources" (list "registrar" .Values.registrar.resources) }}
{{- include "tandem.checkImage" (list . nil) }}
{{- $gateway := false }}
{{- range $name, $group := include "tandem.groups" . | fromJson }}
{{- $gateway = or $gateway (and .on .gateway) }}
{{- include "tandem.checkGo" . }}
{{- if .exists }}
{{- include "tandem.checkImage" (list $ .image) }}
{{- include "tandem.checkResources" (list (printf "nodes.%s" $name) .resources) }}
{{- end }}
{{- if and .lostAfter (ne .lostAfter "never") }}
{{- $seconds := include "tandem.seconds" .lostAfter | int }}
{{- if or (lt $seconds 10) (gt $seconds 518400) }}
{{- fail (printf "nodes.%s.lostAfter=%s: give a duration from 10s to 144h, or never" $name .lostAfter) }}
{{- end }}
{{- end }}
{{- if and .volumeClaimTemplates (ne .kind "StatefulSet") }}
{{- fail (printf "nodes.%s: only the pods of a StatefulSet have claims of their own; set kind=StatefulSet, or use extraVolumes" $name) }}
{{- end }}
{{- if and .autoscaling.enabled (not .stays) (not (regexMatch "\"type\":\"(External|Object)\"" (toJson .autoscaling.metrics))) }}
{{- fail (printf "nodes.%s.autoscaling: with minReplicas=0 no pod may be left to measure; add a metric of the type External, as in the chart's README" $name) }}
{{- end }}
{{- if and .autoscaling.enabled (lt (int .autoscaling.maxReplicas) (int .autoscaling.minReplicas)) }}
{{- fail (printf "nodes.%s.autoscaling: at most %v, but at least %v nodes" $name .autoscaling.maxReplicas .autoscaling.minReplicas) }}
{{- end }}
{{- end }}
{{- with .Values.gateway }}
{{- if and (not $gateway) (include "tandem.isPublic" .) }}
{{- fail "gateway: no group of nodes serves it, so nothing could answer; one needs replicas, and gateway=true" }}
{{- end }}
{{- end }}
{{- range $kind, $fields := dict "ingress" (list "className" "hosts") "httpRoute" (list "parentRefs" "hostnames") }}
{{- $one := index $.Values.registrar $kind }}
{{- $other := index $.Values.gateway $kind }}
{{- $same := eq (index $one (first $fields) | toJson) (index $other (first $fields) | toJson) }}
{{- range default (list "") (index $one (last $fields)) }}
{{- if and $one.enabled $other.enabled $same (has . (default (list "") (index $other (last $fields)))) }}
{{- fail (printf "registrar.%s and gateway.%s: both would serve all of %s; give each names of its own in %s" $kind $kind (default "any host" .) (last $fields)) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
