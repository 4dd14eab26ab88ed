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
