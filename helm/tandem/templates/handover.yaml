{{- include "tandem.render" (list . "handover") }}
{{- define "tandem.objects.handover" }}
{{- with $name := include "tandem.handover" . }}
{{- $component := dict "app.kubernetes.io/component" "handover" }}
{{- $values := pick $.Values.registrar "nodeSelector" "tolerations" "priorityClassName" "runtimeClassName" "schedulerName" "hostAliases" "podLabels" }}
{{- /* A policy or a service mesh may need the labels and annotations. But the pod has no metrics. */}}
{{- $_ := set $values "podAnnotations" (omit (default dict $.Values.registrar.podAnnotations) "prometheus.io/scrape") }}
{{- $_ := set $values "affinity" (pick (default dict $.Values.registrar.affinity) "nodeAffinity") }}
{{- /* On the registrar's machine, a drain would evict both pods. */}}
{{- $registrar := set (include "tandem.selectorLabels" $ | fromYaml) "app.kubernetes.io/component" "registrar" }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $registrar) }}
{{- $_ := set $values.affinity "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $term))) -}}
# By this name the registrar finds each handover pod, also one that is stopping.
apiVersion: v1
kind: Service
metadata:
  {{- include "tandem.metadata" (list $ $name "handover") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "tandem.selectorLabels" $ | nindent 4 }}
    {{- toYaml $component | nindent 4 }}
  ports:
    - {name: tcp-handover, port: 7948, appProtocol: tcp}
---
# Holds the history and the queue while the pod of the only registrar is replaced.
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "tandem.metadata" (list $ $name "handover" $.Values.registrar.annotations) | nindent 2 }}
spec:
  replicas: 1
  minReadySeconds: 2 # In place of a probe: the pod listens within that time.
  strategy: # An update replaces the registrar at the same time, so one pod must always be there.
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      {{- include "tandem.selectorLabels" $ | nindent 6 }}
      {{- toYaml $component | nindent 6 }}
  template:
    metadata:
      {{- include "tandem.podMetadata" (list $ $values $component dict "tmp") | nindent 6 }}
    spec:
      {{- /* A stopping pod waits only while it holds a history. */}}
      {{- include "tandem.podSpec" (list $ $values $component 900) | nindent 6 }}
      containers:
        - name: handover
          image: {{ include "tandem.image" (list $ nil) | quote }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          command: [/bin/registrar]
          args:
            - serve
            - --state-dir=/tmp/handover
            {{- if $.Values.insecure }}
            - --insecure
            {{- end }}
          env:
            - {name: TANDEM_HANDOVER_SERVER, value: ":7948"}
            - {name: TANDEM_HANDOVER, value: "{{ $name }}:7948"}
            {{- if not $.Values.insecure }}
            - {name: TANDEM_HANDOVER_KEYS, value: /etc/tandem/keys}
            {{- end }}
          ports:
            - {name: handover, containerPort: 7948}
          {{- with $.Values.registrar.resources }}
          {{- $resources := dict "requests" (dict "cpu" "10m" "memory" "32Mi") "limits" (dict "memory" "128Mi") }}
          {{- with (default dict .limits).cpu }}{{/* A quota may demand it. */}}
          {{- $_ := set $resources.limits "cpu" . }}
          {{- end }}
          resources: {{- toYaml $resources | nindent 12 }}
          {{- end }}
          securityContext: {{- toYaml (default dict $.Values.securityContext) | nindent 12 }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            {{- if not $.Values.insecure }}
            - {name: keys, mountPath: /etc/tandem/keys, readOnly: true}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        {{- if not $.Values.insecure }}
        - name: keys
          secret:
            secretName: {{ include "tandem.keys" $ | quote }}
            defaultMode: 0440
            items: [{key: registrar, path: registrar}]
        {{- end }}
{{- end }}
{{ end -}}
