apiVersion: v1
kind: Service
metadata:
  name: {{ include "tsetcd.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "tsetcd.labels" (list . "member") | nindent 4 }}
spec:
  selector: {{- include "tsetcd.selector" (list . "member") | nindent 4 }}
  ports:
    - { name: client, port: 2379, targetPort: client }
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "tsetcd.name" . }}-headless
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "tsetcd.labels" (list . "member") | nindent 4 }}
spec:
  clusterIP: None
  # Members have to find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {{- include "tsetcd.selector" (list . "member") | nindent 4 }}
  ports:
    - { name: client, port: 2379, targetPort: client }
    - { name: peer, port: 2380, targetPort: peer }
    - { name: metrics, port: 2381, targetPort: metrics }
