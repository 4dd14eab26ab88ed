apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "tsetcd.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "tsetcd.labels" (list . "member") | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "tsetcd.selector" (list . "member") | nindent 6 }}
