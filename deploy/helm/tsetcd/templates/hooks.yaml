{{- /* Scaling to zero stops the cluster and keeps its members. */}}
{{- if gt (int .Values.replicas) 0 }}
{{- if dig "scaleDown" true (.Values.hooks | default dict) }}
{{- $env := printf "%s\n- { name: REPLICAS, value: \"%d\" }" (include "tsetcd.inPod.clusterEnv" .) (int .Values.replicas) }}
{{ include "tsetcd.hook" (dict "context" . "name" "scale-down" "hooks" "pre-upgrade,pre-rollback" "command" (list "tsetcd" "server" "--chart=scale-down") "env" $env "optional" true) }}
{{- end }}
{{- if and .Values.auth.existingSecret (not .Values.maintenance) }}
{{- $command := list "/bin/sh" "-c" (.Files.Get "scripts/enable-auth.sh" | replace "\r" "") }}
{{- $env := include "tsetcd.clientEnv" (list . (include "tsetcd.inPod.serviceUrl" .)) }}
---
{{ include "tsetcd.hook" (dict "context" . "name" "enable-auth" "hooks" "post-install,post-upgrade" "command" $command "env" $env "optional" false) }}
{{- end }}
{{- end }}
