{{- include "tandem.render" (list . "nodes") }}
{{- define "tandem.objects.nodes" }}
{{- range $group := include "tandem.groups" . | fromJson }}
{{- if .exists }}
{{- $labels := dict "app.kubernetes.io/component" "node" "tandem-group" .group }}
{{- $stateful := eq .kind "StatefulSet" }}
{{- $config := .config | toYaml }}
{{- if .config }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "tandem.metadata" (list $ .name "node") | nindent 2 }}
data:
  node.yaml: | {{- $config | nindent 4 }}
{{- end }}
---
apiVersion: apps/v1
kind: {{ .kind }}
metadata:
  {{- include "tandem.metadata" (list $ .name "node" .annotations) | nindent 2 }}
spec:
  {{- if and (hasKey . "replicas") (not .autoscaling.enabled) }}
  replicas: {{ .replicas }}
  {{- end }}
  {{- if $stateful }}
  serviceName: {{ include "tandem.fullname" $ }}-nodes
  podManagementPolicy: Parallel
  {{- end }}
  {{- if .updateStrategy }}
  {{ ternary "updateStrategy" "strategy" $stateful }}: {{- toYaml .updateStrategy | nindent 4 }}
  {{- else if not $stateful }}
  strategy:
    rollingUpdate: {maxSurge: 25%, maxUnavailable: 0}
  {{- end }}
  selector:
    matchLabels:
      {{- include "tandem.selectorLabels" $ | nindent 6 }}
      {{- toYaml $labels | nindent 6 }}
  template:
    metadata:
      {{- $own := merge (dict "tandem-gateway" (toString .gateway)) $labels }}
      {{- $restarts := ternary (omit (default dict .config) "pools" "tools" | toYaml) $config (not (empty .watchConfig)) }}
      {{- $sums := ternary (dict "checksum/config" (sha256sum $restarts)) dict (not (empty .config)) }}
      {{- include "tandem.podMetadata" (list $ . $own $sums (include "tandem.emptyDirs" .)) | nindent 6 }}
    spec:
      {{- include "tandem.podSpec" (list $ . $labels (include "tandem.nodeGrace" .)) | nindent 6 }}
      containers:
        - name: node
          image: {{ include "tandem.image" (list $ .image) | quote }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          {{- if .isGo }}
          {{- with .command }}
          command: {{ toJson . }}
          {{- end }}
          {{- with .extraArgs }}
          args: {{ toJson . }}
          {{- end }}
          {{- else }}
          command: {{ default (list "/bin/tandem") .command | toJson }}
          args:
            - start
            - --name=$(POD_NAME)
            - --realm={{ $.Values.realm }}
            - --join-timeout=2m # They start at the same time.
            - --http=:8080
            - --ring=[$(POD_IP)]:7947
            - --drain-grace={{ .drainGrace }}
            - --cancel-grace={{ .cancelGrace }}
            {{- with .linkTimeout }}
            - --link-timeout={{ . }}
            {{- end }}
            {{- if .gateway }}
            {{- range $.Values.gateway.allowOrigins }}
            - {{ printf "--allow-origin=%s" . | quote }}
            {{- end }}
            {{- end }}
            {{- range .actors }}
            - {{ printf "--actor=%s" . | quote }}
            {{- end }}
            {{- range .apps }}
            - {{ printf "--app=%s" . | quote }}
            {{- end }}
            {{- if .config }}
            - --config=/etc/tandem/settings/node.yaml
            {{- if .watchConfig }}
            - --watch-config
            {{- end }}
            {{- end }}
            {{- if $.Values.insecure }}
            - --insecure
            {{- end }}
            {{- with .extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- end }}
          ports:
            {{- if .isGo }}
            - {name: http-go, containerPort: 8401}
            {{- else }}
            - {name: http, containerPort: 8080}
            {{- end }}
            {{- if and .isGo .go.port }}
            - {name: app, containerPort: {{ int .go.port }}}
            {{- end }}
            - {name: ring, containerPort: 7947}
            - {name: ring-udp, containerPort: 7947, protocol: UDP}
            - {name: direct, containerPort: 7949}
          {{- include "tandem.container" (list $ .) | nindent 10 }}
          volumeMounts:
            {{- include "tandem.mounts" (list $ .) | trim | nindent 12 }}
            {{- if .config }}
            - {name: config, mountPath: /etc/tandem/settings, readOnly: true}
            {{- end }}
            {{- with .extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with .extraContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        {{- include "tandem.volumes" (list $ . "node" "tokens") | trim | nindent 8 }}
        {{- if .config }}
        - {name: config, configMap: {name: {{ .name }}}}
        {{- end }}
        {{- with .extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- with .volumeClaimTemplates }}
  volumeClaimTemplates: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- with .podDisruptionBudget }}
---
{{ include "tandem.podDisruptionBudget" (list $ $group.name "node" . $labels) }}
{{- end }}
{{- if .autoscaling.enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  {{- include "tandem.metadata" (list $ .name "node") | nindent 2 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: {{ .kind }}, name: {{ .name }}}
  minReplicas: {{ .autoscaling.minReplicas }}
  maxReplicas: {{ .autoscaling.maxReplicas }}
  metrics:
    {{- with .autoscaling.metrics }}
    {{- toYaml . | nindent 4 }}
    {{- else }}
    - type: ContainerResource
      containerResource: {name: cpu, container: node, target: {type: Utilization, averageUtilization: 80}}
    {{- end }}
  {{- with .autoscaling.behavior }}
  behavior: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
{{ end -}}
