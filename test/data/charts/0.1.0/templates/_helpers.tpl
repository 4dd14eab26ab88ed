{{/* Short enough for the suffixes of pods, jobs and the StatefulSet's revision label. */}}
{{- define "tsetcd.name" -}}
{{- ternary .Release.Name (printf "%s-tsetcd" .Release.Name) (contains "etcd" .Release.Name) | trunc 45 | trimSuffix "-" -}}
{{- end }}

{{/* Takes a list: the context and the component. */}}
{{- define "tsetcd.selector" -}}
app.kubernetes.io/name: tsetcd
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "tsetcd.labels" -}}
{{ include "tsetcd.selector" . }}
app.kubernetes.io/managed-by: {{ (first .).Release.Service }}
{{- end }}

{{- define "tsetcd.scheme" -}}
{{ if .Values.tls.existingSecret }}https{{ else }}http{{ end }}
{{- end }}

{{- define "tsetcd.peerDomain" -}}
{{ include "tsetcd.name" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The client URL of the Service, which leads to the members that are ready. */}}
{{- define "tsetcd.serviceUrl" -}}
{{ include "tsetcd.scheme" . }}://{{ include "tsetcd.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:2379
{{- end }}

{{/* The client URLs of all members, separated by commas. */}}
{{- define "tsetcd.memberUrls" -}}
{{- range $i := until (int .Values.replicas) -}}
{{ if $i }},{{ end }}{{ include "tsetcd.scheme" $ }}://{{ include "tsetcd.name" $ }}-{{ $i }}.{{ include "tsetcd.peerDomain" $ }}:2379
{{- end -}}
{{- end }}

{{/* What all pods have in common. */}}
{{- define "tsetcd.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- with .Values.serviceAccountName }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{/* What all containers have in common. */}}
{{- define "tsetcd.container" -}}
{{- $repository := required "set image.repository to where you pushed the image tsetcd" .Values.image.repository -}}
image: {{ printf "%s:%v" $repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{ toJson .Values.securityContext }}
{{- with .Values.envFrom }}
envFrom: {{ toJson . }}
{{- end }}
{{- end }}

{{/* Runs a file of scripts/. Takes a list: the context and the script's name. */}}
{{- define "tsetcd.script" -}}
command:
  - /bin/sh
  - -c
  - |
    {{- (first .).Files.Get (printf "scripts/%s.sh" (last .)) | replace "\r" "" | trim | nindent 4 }}
  - {{ last . }}
{{- end }}

{{/* The environment of the command-line client. Takes a list: the context and the endpoints. */}}
{{- define "tsetcd.clientEnv" -}}
- { name: ETCDCTL_ENDPOINTS, value: {{ last . | quote }} }
{{- if (first .).Values.tls.existingSecret }}
- { name: ETCDCTL_CACERT, value: /etc/tsetcd/tls/ca.crt }
- { name: ETCDCTL_CERT, value: /etc/tsetcd/tls/tls.crt }
- { name: ETCDCTL_KEY, value: /etc/tsetcd/tls/tls.key }
{{- end }}
{{- if (first .).Values.auth.existingSecret }}
- { name: ETCDCTL_USER, value: root }
- { name: ETCDCTL_PASSWORD_FILE, value: /etc/tsetcd/auth/password }
{{- end }}
{{- end }}

{{/* The environment of the containers in a member's pod. */}}
{{- define "tsetcd.memberEnv" -}}
- { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
- { name: PEER_URL, value: "{{ include "tsetcd.scheme" . }}://$(POD_NAME).{{ include "tsetcd.peerDomain" . }}:2380" }
- { name: DATA_DIR, value: /var/lib/tsetcd/data }
- { name: CLUSTER_TOKEN, value: {{ include "tsetcd.peerDomain" . | quote }} }
{{ include "tsetcd.clientEnv" (list . (include "tsetcd.serviceUrl" .)) }}
{{- end }}

{{- define "tsetcd.volumes" -}}
- { name: tmp, emptyDir: {} }
{{- with .Values.tls.existingSecret }}
- { name: tls, secret: { secretName: {{ quote . }}, defaultMode: 288 } }
{{- end }}
{{- with .Values.auth.existingSecret }}
- { name: auth, secret: { secretName: {{ quote . }}, defaultMode: 288 } }
{{- end }}
{{- range .Values.extraVolumes }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{- define "tsetcd.volumeMounts" -}}
- { name: tmp, mountPath: /tmp }
{{- if .Values.tls.existingSecret }}
- { name: tls, mountPath: /etc/tsetcd/tls, readOnly: true }
{{- end }}
{{- if .Values.auth.existingSecret }}
- { name: auth, mountPath: /etc/tsetcd/auth, readOnly: true }
{{- end }}
{{- range .Values.extraVolumeMounts }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* The specification of a PersistentVolumeClaim. Takes a `persistence` value. */}}
{{- define "tsetcd.claim" -}}
accessModes: [ReadWriteOnce]
resources: { requests: { storage: {{ quote .size }} } }
{{- with .storageClass }}
storageClassName: {{ quote . }}
{{- end }}
{{- end }}

{{/* A Job that runs a script at a hook. Takes a dict: context, script, hooks, endpoints, env. */}}
{{- define "tsetcd.hook" -}}
{{- $ := .context -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "tsetcd.name" $ }}-{{ .script }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- include "tsetcd.labels" (list $ .script) | nindent 4 }}
  annotations:
    helm.sh/hook: {{ .hooks }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  activeDeadlineSeconds: 600
  template:
    metadata:
      labels: {{- include "tsetcd.labels" (list $ .script) | nindent 8 }}
    spec:
      {{- include "tsetcd.pod" $ | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: {{ .script }}
          {{- include "tsetcd.container" $ | nindent 10 }}
          {{- include "tsetcd.script" (list $ .script) | nindent 10 }}
          env:
            {{- include "tsetcd.clientEnv" (list $ .endpoints) | nindent 12 }}
            {{- range $name, $value := .env }}
            - { name: {{ $name }}, value: {{ quote $value }} }
            {{- end }}
          resources: {{ toJson $.Values.resources }}
          volumeMounts: {{- include "tsetcd.volumeMounts" $ | nindent 12 }}
      volumes: {{- include "tsetcd.volumes" $ | nindent 8 }}
{{- end }}
