{{- include "tandem.render" (list . "registrar") }}
{{- define "tandem.objects.registrar" }}
{{- $isServer := not (empty .Values.server.enabled) }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-registrar" (include "tandem.fullname" .)) }}
{{- include "tandem.checkMode" (list $ .) }}
{{- end }}
{{- include "tandem.check" . }}
{{- $name := printf "%s-registrar" (include "tandem.fullname" .) }}
{{- $component := dict "app.kubernetes.io/component" "registrar" }}
{{- $embedded := not .Values.nats.url }}
{{- $several := gt (int .Values.registrar.replicas) 1 }}
{{- $history := default dict .Values.registrar.history }}
{{- $database := default dict .Values.registrar.database }}
{{- $volume := default dict .Values.registrar.persistence }}
{{- $handover := include "tandem.handover" . }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- include "tandem.checkUpgrade" (list $ .) }}
{{- $most := add1 (mul 2 .spec.replicas) }}
{{- if and (gt (int .spec.replicas) 0) (gt (int $.Values.registrar.replicas) (int $most)) }}
{{- fail (printf "registrar.replicas=%v: the %v that run and the first new one would be no majority, so singletons could end; go to %v first" $.Values.registrar.replicas .spec.replicas $most) }}
{{- end }}
{{- end }}
{{- $annotations := merge (dict "tandem-protocol" (index .Chart.Annotations "tandem-protocol")) (default dict .Values.registrar.annotations) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "tandem.metadata" (list . $name "registrar" $annotations) | nindent 2 }}
spec:
  serviceName: {{ $name }}-headless
  replicas: {{ .Values.registrar.replicas }}
  podManagementPolicy: Parallel # One alone of several is not ready.
  selector:
    matchLabels:
      {{- include "tandem.selectorLabels" . | nindent 6 }}
      {{- toYaml $component | nindent 6 }}
  template:
    metadata:
      {{- include "tandem.podMetadata" (list . .Values.registrar $component dict (printf "state,%s" (include "tandem.emptyDirs" .Values.registrar) | trimSuffix ",")) | nindent 6 }}
    spec:
      {{- $stop := ternary (add (include "tandem.seconds" .Values.server.drainGrace) 20) (ternary 10 180 (empty $handover)) $isServer }}
      {{- include "tandem.podSpec" (list . .Values.registrar $component (add $stop (include "tandem.seconds" .Values.registrar.preStopGrace))) | nindent 6 }}
      containers:
        - name: registrar
          image: {{ include "tandem.image" (list . nil) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [{{ ternary "/bin/tandem" "/bin/registrar" $isServer }}]
          args:
            - {{ ternary "server" "serve" $isServer }}
            - --name=$(POD_NAME)
            {{- if $isServer }}
            {{- include "tandem.serverArgs" . | nindent 12 }}
            {{- else }}
            - --realm={{ .Values.realm }}
            {{- end }}
            - --http=:8400
            - --gossip=:7946
            - --ring=:7947
            - --advertise=$(POD_IP)
            {{- if and $several (not $isServer) }}
            - --join={{ $name }}-headless:7946 # All of them, as DNS knows them.
            {{- end }}
            {{- if not $embedded }}
            - {{ printf "--nats=%s" .Values.nats.url | quote }}
            {{- else }}
            - --nats-listen=:4222
            {{- if $several }}
            - --nats-cluster-port=6222
            {{- end }}
            {{- end }}
            {{- if not $isServer }}
            - --state-dir=/var/lib/tandem
            {{- end }}
            {{- if $database.secret }}
            - --database-file=/etc/tandem/database/{{ default "uri" $database.key }}
            {{- end }}
            {{- with $history.age }}
            - --history-age={{ . }}
            {{- end }}
            {{- with $history.size }}
            - --history-size={{ . }}
            {{- end }}
            {{- if $.Values.insecure }}
            - --insecure
            {{- end }}
            {{- with .Values.registrar.extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: http, containerPort: 8400}
            - {name: gossip, containerPort: 7946}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            - {name: ring, containerPort: 7947}
            - {name: ring-udp, containerPort: 7947, protocol: UDP}
            {{- if $embedded }}
            - {name: nats, containerPort: 4222}
            {{- if $several }}
            - {name: nats-cluster, containerPort: 6222}
            {{- end }}
            {{- end }}
          {{- $own := dict "handoverService" $handover "isTemporary" (not $volume.enabled) "queueFor" (include "tandem.poolNames" .) }}
          {{- if $isServer }}
            - {name: direct, containerPort: 7949}
          {{- $_ := merge $own (dict "isServer" true "links" .Values.registrar.dashboardURL) }}
          {{- else }}
          {{- $_ := merge $own (dict "voters" .Values.registrar.replicas "links" (default "off" .Values.registrar.dashboardURL)) }}
          {{- end }}
          {{- include "tandem.container" (list . (merge $own .Values.registrar)) | nindent 10 }}
          volumeMounts:
            - {name: state, mountPath: /var/lib/tandem}
            {{- if $database.secret }}
            - {name: database, mountPath: /etc/tandem/database, readOnly: true}
            {{- end }}
            {{- include "tandem.mounts" (list $ .Values.registrar) | trim | nindent 12 }}
            {{- with .Values.registrar.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with .Values.registrar.extraContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        {{- if not $volume.enabled }}
        - {name: state, emptyDir: {}} # What a registrar that crashed knew; a new pod asks the others.
        {{- end }}
        {{- with $database.secret }}
        - {name: database, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
        {{- end }}
        {{- include "tandem.volumes" (list . .Values.registrar "node" "registrar" "tokens") | trim | nindent 8 }}
        {{- with .Values.registrar.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if $volume.enabled }}
  volumeClaimTemplates:
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $volume.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ default "3Gi" $volume.size }}
  {{- end }}
{{- with .Values.registrar.podDisruptionBudget }}
---
{{ include "tandem.podDisruptionBudget" (list $ $name "registrar" . $component) }}
{{- end }}
{{ end -}}
