{{- $name := include "tsetcd.name" . }}
{{- $current := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $isScaleDown := gt (int (dig "spec" "replicas" 0 $current)) (int .Values.replicas) }}
{{- $env := dict "STATEFULSET" $name "PEER_DOMAIN" (include "tsetcd.peerDomain" .) "REPLICAS" (int .Values.replicas) "IS_SCALE_DOWN" $isScaleDown }}
{{ include "tsetcd.hook" (dict "context" . "script" "scale-down" "hooks" "pre-upgrade,pre-rollback" "endpoints" (include "tsetcd.memberUrls" .) "env" $env) }}
{{- if .Values.auth.existingSecret }}
---
{{ include "tsetcd.hook" (dict "context" . "script" "enable-auth" "hooks" "post-install,post-upgrade" "endpoints" (include "tsetcd.serviceUrl" .)) }}
{{- end }}
