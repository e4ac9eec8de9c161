{{- include "tandem.render" (list . "keys") }}
{{- define "tandem.objects.keys" }}
{{- if eq (include "tandem.keysCreator" .) "hook" }}
{{- $name := include "tandem.keys" . }}
{{- $old := lookup "v1" "Secret" .Release.Namespace $name }}
{{- if and .Values.server.enabled (not $old) (lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-registrar" (include "tandem.fullname" .))) }}
{{- fail (printf "server.enabled: the Secret %s is gone, and the volumes work only with its keys. Nothing has changed. Restore it from your backup, or as the chart's README says under \"Access\"." $name) }}
{{- end }}
{{- $admin := randAlphaNum 32 }}
{{- $metrics := randAlphaNum 32 }}
{{- $fresh := dict "node" (randBytes 32) "registrar" (randBytes 32) "tokens" (printf "admin %s\nobserve %s\n" $admin $metrics) "admin-token" $admin "metrics-token" $metrics }}
{{- if and .Values.server.enabled (not $old) }}
{{- $authority := genCAWithKey (printf "Tandem cluster %s" (randAlpha 8 | upper)) 36500 (genPrivateKey "ecdsa") }}
{{- $_ := merge $fresh (dict "ca.crt" $authority.Cert "ca.key" $authority.Key "owners" "*\n" "node-tokens" (printf "observe %s\n" $metrics)) }}
{{- end }}
{{- $data := default dict $old.data }}
{{- range $file, $text := $fresh }}
{{- if not $old }}
{{- $_ := set $data $file (b64enc $text) }}
{{- end }}
{{- end }}
{{- /* The Secret is a hook, so that neither an upgrade nor a rollback touches keys that have been replaced since. */}}
{{- $hooks := dict }}
{{- if not .Values.server.enabled }}{{/* The volumes of servers outlast the release, and work only with their keys. */}}
{{- $_ := set $hooks "post-delete" "before-hook-creation,hook-succeeded" }}
{{- end }}
{{- if not $old }}
{{- $_ := set $hooks "pre-install,pre-upgrade" "before-hook-creation" }}
{{- end }}
{{- range $hook, $policy := $hooks }}
---
{{- if eq $hook "post-delete" }}
# The same once more: `helm uninstall` makes this in place of it, and removes it.
{{- else if $.Values.server.enabled }}
# Fresh keys of the cluster. They outlast the release, as the volumes do.
{{- else }}
# Fresh keys of the cluster. They stay until the release is uninstalled.
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "tandem.metadata" (list $ $name "" (dict "helm.sh/hook" $hook "helm.sh/hook-delete-policy" $policy)) | nindent 2 }}
type: Opaque
data: {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}
{{ end -}}
