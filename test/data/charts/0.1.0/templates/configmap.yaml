{{- /*
The members of a new cluster, or nothing if pods must not bootstrap one. After scaling, the list would let new pods form
a second, empty cluster while the first is unreachable. It is kept outside the pod template, so that scaling restarts no
member.
*/}}
{{- $name := include "tsetcd.name" . }}
{{- $members := list }}
{{- range $i := until (int .Values.replicas) }}
{{- $members = append $members (printf "%s-%d=%s://%s-%d.%s:2380" $name $i (include "tsetcd.scheme" $) $name $i (include "tsetcd.peerDomain" $)) }}
{{- end }}
{{- $initialCluster := join "," $members }}
{{- $peerUrl := printf "%s://POD.%s:2380" (include "tsetcd.scheme" .) (include "tsetcd.peerDomain" .) }}
{{- $current := (lookup "v1" "ConfigMap" .Release.Namespace $name).data }}
{{- if and $current (ne (get $current "peer-url") $peerUrl) }}
{{- fail (printf "the peer URLs of a cluster cannot change from %s to %s: install a new release from a backup instead" (get $current "peer-url") $peerUrl) }}
{{- end }}
{{- $mayBootstrap := .Values.bootstrap }}
{{- if eq (toString .Values.bootstrap) "auto" }}
{{- if $current }}
{{- $mayBootstrap = eq (get $current "initial-cluster") $initialCluster }}
{{- else }}
{{- $mayBootstrap = true }}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
{{- if regexMatch (printf "^data-%s-[0-9]+$" (regexQuoteMeta $name)) .metadata.name }}
{{- $mayBootstrap = false }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "tsetcd.labels" (list . "member") | nindent 4 }}
data:
  initial-cluster: {{ ternary $initialCluster "" $mayBootstrap | quote }}
  peer-url: {{ quote $peerUrl }}
