{{- include "tandem.render" (list . "tests/context") }}
{{- define "tandem.objects.tests/context" }}
{{- $name := include "tandem.fullname" . }}
{{- $echo := false }}
{{- range include "tandem.groups" . | fromJson }}
{{- $echo = or $echo (and .on (has "echo" .actors)) }}
{{- end -}}
# `helm test` asks the registrars whether all is well. Then it joins the cluster as a node, opens a context with an actor
# that runs in another pod, and gets back what it sent.
apiVersion: v1
kind: Pod
metadata:
  {{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
  {{- /* Helm 3 finds no pod for --logs any more. */}}
  {{- $_ := set $hook "helm.sh/hook-output-log-policy" "hook-succeeded,hook-failed" }}
  {{- include "tandem.metadata" (list . (printf "%s-test" $name) "test" $hook) | nindent 2 }}
spec:
  restartPolicy: Never
  serviceAccountName: {{ include "tandem.serviceAccountName" . | quote }}
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: {{- toYaml .Values.podSecurityContext | nindent 4 }}
  {{- with .Values.image.pullSecrets }}
  imagePullSecrets: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- range $field := list "nodeSelector" "tolerations" "schedulerName" "hostAliases" }}
  {{- with get $.Values.registrar $field }}
  {{ $field }}: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
  volumes: {{- include "tandem.volumes" (list . dict "node" "tokens") | trim | nindent 4 }}
  {{- if $echo }}
  initContainers:
  {{- else }}
  containers: # No node runs the actor echo, which would show more.
  {{- end }}
    - name: registrars
      args:
        - /bin/registrar
        - check
        - --registrar={{ include "tandem.registrars" . }}
        - --timeout=10s
      {{- include "tandem.testContainer" . | nindent 6 }}
  {{- if $echo }}
  containers:
    - name: context
      args:
        - /bin/node
        - exec
        - echo
        - --realm={{ .Values.realm }}
        - --timeout=10s
        - '--json="a context works across pods"'
      {{- include "tandem.testContainer" . | nindent 6 }}
  {{- end }}
{{- end }}

{{- define "tandem.testContainer" -}}
image: {{ include "tandem.image" (list . nil) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
env: {{- include "tandem.environment" . | nindent 2 }}
volumeMounts: {{- include "tandem.mounts" (list . dict) | trim | nindent 2 }}
resources:
  requests: {cpu: 10m, memory: 32Mi}
  limits: {memory: 128Mi}
securityContext: {{- toYaml .Values.securityContext | nindent 2 }}
{{- end }}

{{- /* The URL of each registrar, with commas. */}}
{{- define "tandem.registrars" -}}
{{- $name := printf "%s-registrar" (include "tandem.fullname" .) -}}
{{- $scheme := ternary "http" "https" (empty (include "tandem.hasHTTPS" .)) -}}
{{- $all := list -}}
{{- range $i := until (int .Values.registrar.replicas) }}
{{- $all = append $all (printf "%s://%s-%d.%s-headless:8400" $scheme $name $i $name) -}}
{{- end }}
{{- join "," $all }}
{{- end }}
