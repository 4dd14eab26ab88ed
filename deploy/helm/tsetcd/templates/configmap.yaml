{{- /* Values that a container reads when it starts. They are outside the pod template, so changing them restarts no member. */ -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "tsetcd.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "tsetcd.labels" (list . "member") | nindent 4 }}
data:
  replicas: {{ int .Values.replicas | quote }}
  bootstrap: {{ toString .Values.bootstrap | quote }}
  maintenance: {{ .Values.maintenance | default false | quote }}
  # Version 0.1.0 of the chart and its pods need these two, for example during an upgrade.
  initial-cluster: ""
  peer-url: {{ printf "%s://POD.%s:2380" (include "tsetcd.scheme" .) (include "tsetcd.peerDomain" .) | quote }}
