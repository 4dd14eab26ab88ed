{{/* Fails on the values that were meant for this chart, and would have no effect. Argo CD shows no notes. */}}
{{- define "tsetcd.checkValues" -}}
{{- with regexFindAll ".*: .*" (include "tsetcd.ignoredValues" .) -1 }}
{{- fail (printf "this chart does not know these values; correct or remove them:\n  %s\nWith --reuse-values, clear each with --set 'KEY=', and write a dot within a key as \\." (join "\n  " .)) }}
{{- end }}
{{- end }}

{{/*
The keys of the values that no template reads, a line each. A key that is set is followed by ": ADVICE" if it has an
equivalent, or lies in one of this chart's sections. Other keys may be a parent chart's. The values themselves may be
passwords, and are never shown.

In a file, `auth.existingSecret: NAME` is one key that contains a dot. Such a key counts as set even if it is false or 0,
since the default may differ.
*/}}
{{- define "tsetcd.ignoredValues" -}}
{{- include "tsetcd.ignoredBelow" (list (.Files.Get "value-names.yaml" | fromYaml) "" "" .Values) | trim -}}
{{- end }}

{{/*
Takes a list: the content of value-names.yaml, a path that is empty or ends with a dot, the first key of that path that
contains a dot or "", and the values there.
*/}}
{{- define "tsetcd.ignoredBelow" -}}
{{- $names := first . }}
{{- $prefix := index . 1 }}
{{- $dottedAbove := index . 2 }}
{{- range $key, $value := last . }}
{{- $path := print $prefix $key }}
{{- $dotted := or $dottedAbove (ternary $key "" (contains "." $key)) }}
{{- $isKnown := regexMatch (printf "^(%s)(\\.|$)" (join "|" $names.known)) $path }}
{{- if or (kindIs "invalid" $value) (and $isKnown (not $dotted)) }}
{{- else if kindIs "map" $value }}
{{- include "tsetcd.ignoredBelow" (list $names (print $path ".") $dotted $value) }}
{{- else if and $isKnown (ne (toString $value) "") }}
{{ $path }}: only --set splits "{{ $dotted }}" at its dots; nest it below "{{ splitList "." $dotted | first }}:"
{{- else }}
{{- $advice := "" }}
{{- if has (splitList "." $path | first) $names.sections }}{{ $advice = "see values.yaml" }}{{ end }}
{{- range $equivalent, $pattern := $names.equivalents }}
{{- if regexMatch (printf "^(%s)(\\.|$)" $pattern) $path }}{{ $advice = print "use " $equivalent }}{{ end }}
{{- end }}
{{ $path }}{{ if and $value $advice }}: {{ $advice }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
