{{- /* Refuses a change of the volume claims of a running StatefulSet. Kubernetes would refuse it only after Helm has applied the
other objects. Patches can change the claims, so this file renders the StatefulSets again. */}}
{{- include "tandem.complete" . }}
{{- $registrar := printf "%s-registrar" (include "tandem.fullname" .) }}
{{- $names := list $registrar }}
{{- range include "tandem.groups" . | fromJson }}
{{- if eq .kind "StatefulSet" }}{{ $names = append $names .name }}{{ end }}
{{- end }}
{{- $running := dict }}
{{- range $name := $names }}
{{- with lookup "apps/v1" "StatefulSet" $.Release.Namespace $name }}{{ $_ := set $running $name . }}{{ end }}
{{- end }}
{{- $sets := list }}
{{- if $running }}
{{- range print (include "tandem.render" (list . "registrar")) "\n---\n" (include "tandem.render" (list . "nodes")) | splitList "\n---\n" }}
{{- $next := fromYaml . }}
{{- with $old := and (eq (toString $next.kind) "StatefulSet") (get $running $next.metadata.name) }}
{{- $set := include "tandem.claimChanges" (list $old $next) | fromJson }}
{{- if $set.changes }}{{ $sets = append $sets $set }}{{ end }}
{{- $holdsQueue := and (eq $set.name $registrar) (not ($.Values.registrar.database).secret) }}
{{- if and $holdsQueue (eq (int $set.kept) 1) (has "state" (concat $set.added $set.removed)) }}
{{- fail "registrar.persistence.enabled has changed, and a single registrar would lose the queue and the history with its pod. Nothing has changed. First upgrade with registrar.replicas=3 and the old value of registrar.persistence.enabled, and wait until all three are ready. Then repeat this upgrade with registrar.replicas=3, which prints the next steps." }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- if $sets }}
{{- fail (include "tandem.claimSteps" (list . $sets)) }}
{{- end }}
