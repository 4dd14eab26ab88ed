{{- if .Values.backup.enabled }}
{{- $name := printf "%s-backup" (include "tsetcd.name" .) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "tsetcd.labels" (list . "backup") | nindent 4 }}
spec:
  replicas: {{ min 1 (int .Values.replicas) }}
  # One job per backup location.
  strategy: { type: Recreate }
  selector:
    matchLabels: {{- include "tsetcd.selector" (list . "backup") | nindent 6 }}
  template:
    metadata:
      labels: {{ include "tsetcd.podLabels" (list . "backup" .Values.podLabels) }}
      annotations: {{ merge (dict) .Values.podAnnotations (dict "prometheus.io/scrape" "true" "prometheus.io/port" "2382") | toJson }}
    spec:
      {{- include "tsetcd.pod" . | nindent 6 }}
      # Storing the last changes can take a minute.
      terminationGracePeriodSeconds: 90
      containers:
        - name: backup
          {{- include "tsetcd.container" . | nindent 10 }}
          args:
            - backup
            - run
            - --continuous
            - {{ printf "--to=%s" (.Values.backup.to | default "/backups/tsetcd") | quote }}
            - --listen-metrics-urls=http://0.0.0.0:2382
            {{- with .Values.backup.keep }}
            - {{ printf "--keep=%s" . | quote }}
            {{- end }}
            {{- range .Values.backup.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            {{- include "tsetcd.namespaceEnv" . | nindent 12 }}
            {{- include "tsetcd.clientEnv" (list . (include "tsetcd.inPod.memberUrls" .)) | nindent 12 }}
          ports:
            - { name: metrics, containerPort: 2382 }
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            timeoutSeconds: 5
          resources: {{ toJson .Values.backup.resources }}
          volumeMounts:
            {{- include "tsetcd.volumeMounts" . | nindent 12 }}
            {{- if not .Values.backup.to }}
            - { name: backups, mountPath: /backups }
            {{- end }}
      volumes:
        {{- include "tsetcd.volumes" . | nindent 8 }}
        {{- if not .Values.backup.to }}
        - { name: backups, persistentVolumeClaim: { claimName: {{ $name }} } }
        {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "tsetcd.labels" (list . "backup") | nindent 4 }}
spec:
  clusterIP: None
  # The metrics matter most while the job is not ready.
  publishNotReadyAddresses: true
  selector: {{- include "tsetcd.selector" (list . "backup") | nindent 4 }}
  ports:
    - { name: metrics, port: 2382, targetPort: metrics }
{{- if not .Values.backup.to }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "tsetcd.labels" (list . "backup") | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec: {{- include "tsetcd.claim" .Values.backup.persistence | nindent 2 }}
{{- end }}
{{- end }}
