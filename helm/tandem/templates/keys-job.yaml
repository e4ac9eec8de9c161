{{- include "tandem.render" (list . "keys-job") }}
{{- define "tandem.objects.keys-job" }}
{{- if eq (include "tandem.keysCreator" .) "job" }}
{{- $name := include "tandem.keys" . }}
{{- $metadata := include "tandem.metadata" (list . $name "keys") }}
{{- $pod := include "tandem.keysPod" . }}
{{- /* Kubernetes cannot change the pod of a Job, so another pod needs another name. */}}
{{- $spec := $pod }}
{{- range .Values.patches }}
{{- if and (eq .kind "Job") .spec }}{{ $spec = print $spec (toJson .spec) }}{{ end }}
{{- end }}
{{- $job := printf "%s-%s" $name (sha256sum $spec | trunc 8) }}
{{- /* Argo CD would otherwise miss the deleted Job. The phase PreSync would come before the Role and any pull secret. */}}
{{- $hook := dict "argocd.argoproj.io/hook" "Sync" "argocd.argoproj.io/hook-delete-policy" "BeforeHookCreation,HookSucceeded" -}}
# Creates the Secret with the keys of the cluster, unless it exists. The other pods wait for that Secret.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "tandem.metadata" (list . $job "keys" $hook) | nindent 2 }}
spec:
  activeDeadlineSeconds: 1800
  ttlSecondsAfterFinished: 600
  template: {{- $pod | nindent 4 }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- $metadata | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- $metadata | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
  {{- if .Values.server.enabled }}
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ include "tandem.fullname" . }}-registrar], verbs: [get]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}}]
{{- if .Values.networkPolicy.enabled }}
---
# The Job must reach the API server, whose address and port differ between clusters.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- $metadata | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "tandem.selectorLabels" . | nindent 6 }}
      app.kubernetes.io/component: keys
  policyTypes: [Egress]
  egress: [{}]
{{- end }}
{{- end }}
{{ end -}}
