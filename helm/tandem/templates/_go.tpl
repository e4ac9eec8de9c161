{{/* With go.enabled, the pods of a group run the user's Go program in place of `tandem start`. This file has what only those need. */}}

{{/* The names of these groups, as JSON. */}}
{{- define "tandem.goGroups" -}}
{{- $names := list }}
{{- range include "tandem.groups" . | fromJson }}
{{- if .isGo }}{{ $names = append $names .group }}{{ end }}
{{- end }}
{{- toJson $names }}
{{- end }}

{{/* The variables that stand for the flags of `tandem start`, because the program has flags of its own: (list $ group). */}}
{{- define "tandem.goEnvironment" -}}
{{- $root := first . -}}
{{- $group := last . -}}
- {name: TANDEM_NAME, value: $(POD_NAME)}
- {name: TANDEM_REALM, value: {{ quote $root.Values.realm }}}
- {name: TANDEM_JOIN_TIMEOUT, value: 2m}
- {name: TANDEM_HTTP, value: ":8401"}
- {name: TANDEM_RING, value: "[$(POD_IP)]:7947"}
- {name: TANDEM_LIMITS_DRAIN_GRACE, value: {{ quote $group.drainGrace }}}
- {name: TANDEM_LIMITS_CANCEL_GRACE, value: {{ quote $group.cancelGrace }}}
{{- with $group.linkTimeout }}
- {name: TANDEM_LIMITS_LINK_TIMEOUT, value: {{ quote . }}}
{{- end }}
{{- end }}

{{/* Refuses values that a group cannot have with a Go program. */}}
{{- define "tandem.checkGo" -}}
{{- $name := .group }}
{{- $go := default dict .go }}
{{- if .isGo }}
{{- range list
  (list (not (default dict .image).repository) "name the image of your program in image.repository")
  (list (not (or (dig "image" "tag" "" .) (regexMatch "[:@][^/]*$" (dig "image" "repository" "" .)))) "give the version of your program in image.tag")
  (list (or .config .apps) "a Go program reads neither config nor apps; give pools a group of their own, and set limits in env")
  (list (has (int $go.port) (list 7947 7949 8401)) "the ports 7947, 7949 and 8401 belong to the node; choose another go.port")
  (list (and (include "tandem.isPublic" $go) (not $go.port)) "say in go.port where your program listens") }}
{{- if first . }}{{ fail (printf "nodes.%s: %s" $name (last .)) }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
