{{- include "tandem.render" (list . "serviceaccount") }}
{{- define "tandem.objects.serviceaccount" }}
{{- $accounts := dict }}
{{- if .Values.serviceAccount.create }}
{{- $_ := set $accounts (include "tandem.serviceAccountName" .) (default dict .Values.serviceAccount.annotations) }}
{{- end }}
{{- range $group := include "tandem.groups" . | fromJson }}
{{- $annotations := default dict .serviceAccount.annotations }}
{{- if and $annotations (not .serviceAccount.create) }}
{{- fail (printf "nodes.%s.serviceAccount: only an account that the chart creates gets annotations; set create=true" .group) }}
{{- end }}
{{- if and .exists .serviceAccount.create }}
{{- if and (hasKey $accounts .account) (not (deepEqual (get $accounts .account) $annotations)) }}
{{- fail (printf "nodes.%s.serviceAccount: the account %s is already created with other annotations; choose another name" .group .account) }}
{{- end }}
{{- $_ := set $accounts .account $annotations }}
{{- end }}
{{- end }}
{{- range $name, $annotations := $accounts }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "tandem.metadata" (list $ (quote $name) "" $annotations) | nindent 2 }}
automountServiceAccountToken: false
{{- end }}
{{ end -}}
