{{- $name := include "tsetcd.name" . }}
{{- $labels := include "tsetcd.labels" (list . "member") | fromYaml }}
{{- $jobs := dict "member" $name }}
{{- if .Values.backup.enabled }}
{{- $_ := set $jobs "backup" (printf "%s-backup" $name) }}
{{- end }}
{{- if (.Values.serviceMonitor).enabled }}
{{- range $component, $job := $jobs }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $job }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{ merge (dict) $labels ($.Values.serviceMonitor.labels | default dict) | toJson }}
spec:
  selector:
    matchLabels: {{- include "tsetcd.selector" (list $ $component) | nindent 6 }}
  endpoints:
    # Only the headless Services have this port, and they also list pods that are not ready.
    - port: metrics
      {{- with $.Values.serviceMonitor.interval }}
      interval: {{ quote . }}
      {{- end }}
      relabelings: [{ action: replace, targetLabel: job, replacement: {{ quote $job }} }]
{{- end }}
{{- end }}
{{- if (.Values.prometheusRule).enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ merge (dict) $labels (.Values.prometheusRule.labels | default dict) | toJson }}
spec:
  groups:
    {{- $alerts := .Files.Get "alerts.yaml" }}
    {{- /* A stopped cluster has no pods, and so no scrape targets. */}}
    {{- if eq (int .Values.replicas) 0 }}
    {{- $alerts = replace " or absent(up{JOB})" "" $alerts }}
    {{- end }}
    {{- range $component, $job := $jobs }}
    {{- $selector := printf "{job=%q,namespace=%q}" $job $.Release.Namespace }}
    - name: {{ $job }}
      rules: {{ get ($alerts | replace "{JOB}" $selector | fromYaml) $component | toJson }}
    {{- end }}
{{- end }}
