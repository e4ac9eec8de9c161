{{/* Who creates the Secret with the keys if it is missing: "hook", "job", or nobody. The hook works with any image, and needs no
Role, but only a Helm that is connected to the cluster can see whether the Secret exists. Where the chart is only rendered, even the
lookup of a list returns nothing. Servers then get the Job, because new keys would lock them out. Plain registrars can start with new
keys, and a tool may prune a Secret that is no longer rendered, so they get the Job only on request. */}}
{{- define "tandem.keysCreator" -}}
{{- if and (not .Values.insecure) (not .Values.keys.existingSecret) }}
{{- if .Values.keys.creator }}{{ .Values.keys.creator }}
{{- else if not .Values.server.enabled }}hook
{{- else if or (lookup "v1" "Secret" .Release.Namespace (include "tandem.keys" .)) (lookup "v1" "Secret" .Release.Namespace "") }}hook
{{- else }}job
{{- end }}
{{- end }}
{{- end }}

{{/* The pod of that Job. It runs where registrars may, but outside of a mesh, whose sidecar could keep the Job from ending. */}}
{{- define "tandem.keysPod" -}}
{{- $name := include "tandem.keys" . -}}
{{- $secret := dict "metadata" (include "tandem.metadata" (list . $name "") | fromYaml) "account" "/var/run/secrets/kubernetes.io/serviceaccount" -}}
{{- /* Argo CD may take an object with this label for its own, and would then prune the Secret. */}}
{{- $_ := unset $secret.metadata.labels "app.kubernetes.io/instance" -}}
{{- range $i, $patch := .Values.patches }}
{{- if eq .kind "Secret" }}
{{- if omit . "apiVersion" "kind" "metadata" }}
{{- fail (printf "patches[%d]: a Job creates the Secret %s, so only its metadata can be patched; for more, set keys.existingSecret" $i $name) }}
{{- end }}
{{- include "tandem.patchMap" (list $secret (pick . "metadata") (printf "patches[%d] for Secret %s: " $i $name)) }}
{{- end }}
{{- end }}
{{- if .Values.server.enabled }}
{{- $_ := set $secret "servers" (printf "%s-registrar" (include "tandem.fullname" .)) }}
{{- end }}
{{- $labels := dict "app.kubernetes.io/component" "keys" "sidecar.istio.io/inject" "false" "kuma.io/sidecar-injection" "disabled" -}}
{{- $annotations := dict "linkerd.io/inject" "disabled" "consul.hashicorp.com/connect-inject" "false" -}}
metadata: {{- include "tandem.podMetadata" (list . (pick .Values.registrar "podLabels") $labels $annotations "tmp") | nindent 2 }}
spec:
  restartPolicy: Never # Failed pods keep their logs.
  serviceAccountName: {{ $name }}
  automountServiceAccountToken: true
  enableServiceLinks: false
  securityContext: {{- toYaml .Values.podSecurityContext | nindent 4 }}
  {{- with .Values.image.pullSecrets }}
  imagePullSecrets: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- range $field := list "nodeSelector" "tolerations" "priorityClassName" "runtimeClassName" "schedulerName" "hostAliases" }}
  {{- with get $.Values.registrar $field }}
  {{ $field }}: {{ toJson . }}
  {{- end }}
  {{- end }}
  {{- with (default dict .Values.registrar.affinity).nodeAffinity }}
  affinity: {nodeAffinity: {{ toJson . }}}
  {{- end }}
  containers:
    - name: keys
      image: {{ default (include "tandem.image" (list . nil)) .Values.keys.image | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command: [/bin/registrar, keys, show, /etc/tandem/keys]
      env:
        - name: TANDEM_KEYS_SECRET # The command creates this Secret if the directory has no keys.
          value: {{ toJson $secret | replace "$" "$$" | quote }}
      volumeMounts:
        - {name: keys, mountPath: /etc/tandem/keys, readOnly: true}
        - {name: tmp, mountPath: /tmp}
      resources:
        requests: {cpu: 50m, memory: 64Mi}
        limits: {memory: 256Mi{{ if (default dict (default dict .Values.registrar.resources).limits).cpu }}, cpu: 500m{{ end }}}{{/* A quota may demand both limits. */}}
      securityContext: {{- toYaml .Values.securityContext | nindent 8 }}
  volumes:
    - {name: tmp, emptyDir: {medium: Memory}}
    - name: keys
      secret:
        secretName: {{ $name }}
        optional: true
        defaultMode: 0440
        items: [{key: node, path: node}, {key: registrar, path: registrar}]
{{- end }}
