{{- include "tandem.render" (list . "certificate") }}
{{- define "tandem.objects.certificate" }}
{{- with .Values.tls.issuerRef }}
{{- $name := include "tandem.fullname" $ -}}
# cert-manager writes the Secret that the pods wait for. They take renewed certificates as they come.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "tandem.metadata" (list $ $name "") | nindent 2 }}
spec:
  secretName: {{ include "tandem.tls" $ }}
  issuerRef: {{- toYaml . | nindent 4 }}
  usages: [server auth, client auth]
  dnsNames:
    - localhost
    - "*.{{ $name }}-registrar-headless"
    {{- range list "registrar" "gateway" }}
    - {{ $name }}-{{ . }}
    - {{ $name }}-{{ . }}.{{ $.Release.Namespace }}
    - {{ $name }}-{{ . }}.{{ $.Release.Namespace }}.svc
    {{- end }}
{{- end }}
{{ end -}}
