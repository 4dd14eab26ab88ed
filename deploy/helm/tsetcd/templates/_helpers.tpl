{{/* Short enough for the suffixes of pods, jobs and the StatefulSet's revision label. */}}
{{- define "tsetcd.defaultName" -}}
{{- ternary .Release.Name (printf "%s-tsetcd" .Release.Name) (contains "etcd" .Release.Name) | trunc 45 | trimSuffix "-" -}}
{{- end }}

{{- define "tsetcd.name" -}}
{{- .Values.fullname | default (include "tsetcd.defaultName" .) -}}
{{- end }}

{{/* Separates the aliases of one release. Selectors are immutable, so the default name keeps the plain label. */}}
{{- define "tsetcd.nameLabel" -}}
tsetcd{{ if ne (include "tsetcd.name" .) (include "tsetcd.defaultName" .) }}-{{ .Values.fullname }}{{ end }}
{{- end }}

{{/* Takes a list: the context and the component. */}}
{{- define "tsetcd.selector" -}}
app.kubernetes.io/name: {{ include "tsetcd.nameLabel" (first .) }}
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "tsetcd.labels" -}}
{{ include "tsetcd.selector" . }}
app.kubernetes.io/managed-by: {{ (first .).Release.Service }}
{{- end }}

{{/* Takes a list: the context, the component and the user's labels, which cannot replace the chart's. */}}
{{- define "tsetcd.podLabels" -}}
{{ merge (include "tsetcd.labels" (initial .) | fromYaml) (last . | default dict) | toJson }}
{{- end }}

{{- define "tsetcd.scheme" -}}
{{ if .Values.tls.existingSecret }}https{{ else }}http{{ end }}
{{- end }}

{{/*
The first variable of every container. The `inPod` helpers refer to it, so that a copy of the rendered objects in another
namespace does not address the original.
*/}}
{{- define "tsetcd.namespaceEnv" -}}
- { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
{{- end }}

{{- define "tsetcd.inPod.peerDomain" -}}
{{ include "tsetcd.name" . }}-headless.$(POD_NAMESPACE).svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The client URL of the Service, which leads to the members that are ready. */}}
{{- define "tsetcd.inPod.serviceUrl" -}}
{{ include "tsetcd.scheme" . }}://{{ include "tsetcd.name" . }}.$(POD_NAMESPACE).svc.{{ .Values.clusterDomain }}:2379
{{- end }}

{{/* The client URLs of all members, separated by commas. */}}
{{- define "tsetcd.inPod.memberUrls" -}}
{{- range $i := until (int .Values.replicas) -}}
{{ if $i }},{{ end }}{{ include "tsetcd.scheme" $ }}://{{ include "tsetcd.name" $ }}-{{ $i }}.{{ include "tsetcd.inPod.peerDomain" $ }}:2379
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
{{- $tag := .Values.image.tag | default .Chart.AppVersion -}}
{{- /* As JSON, a large number has no exponent. */ -}}
image: {{ printf "%s:%s" $repository (ternary $tag (toJson $tag) (kindIs "string" $tag)) | quote }}
terminationMessagePolicy: FallbackToLogsOnError
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{ toJson .Values.securityContext }}
{{- with .Values.envFrom }}
envFrom: {{ toJson . }}
{{- end }}
{{- end }}

{{/* The environment of the command-line client. Takes a list: the context and the endpoints. */}}
{{- define "tsetcd.clientEnv" -}}
{{- with last . -}}
- { name: ETCDCTL_ENDPOINTS, value: {{ quote . }} }
{{- end }}
{{- if (first .).Values.tls.existingSecret }}
- { name: ETCDCTL_CACERT, value: /etc/tsetcd/tls/ca.crt }
- { name: ETCDCTL_CERT, value: /etc/tsetcd/tls/tls.crt }
- { name: ETCDCTL_KEY, value: /etc/tsetcd/tls/tls.key }
{{- end }}
{{- if (first .).Values.auth.existingSecret }}
- { name: ETCDCTL_USER, value: root }
- { name: ETCDCTL_PASSWORD_FILE, value: {{ print "/etc/tsetcd/auth/" ((first .).Values.auth.passwordKey | default "password") | quote }} }
{{- end }}
{{- end }}

{{/* How `tsetcd server --chart` reaches the pods. */}}
{{- define "tsetcd.inPod.clusterEnv" -}}
- { name: STATEFULSET, value: {{ include "tsetcd.name" . | quote }} }
- { name: PEER_DOMAIN, value: {{ include "tsetcd.inPod.peerDomain" . | quote }} }
- { name: PEER_SCHEME, value: {{ include "tsetcd.scheme" . }} }
{{- include "tsetcd.clientEnv" (list . "") }}
{{- end }}

{{/* The same with the release's namespace, for use outside the chart's pods. Parent charts include these. */}}
{{- define "tsetcd.peerDomain" -}}
{{ include "tsetcd.inPod.peerDomain" . | replace "$(POD_NAMESPACE)" .Release.Namespace }}
{{- end }}

{{- define "tsetcd.serviceUrl" -}}
{{ include "tsetcd.inPod.serviceUrl" . | replace "$(POD_NAMESPACE)" .Release.Namespace }}
{{- end }}

{{- define "tsetcd.memberUrls" -}}
{{ include "tsetcd.inPod.memberUrls" . | replace "$(POD_NAMESPACE)" .Release.Namespace }}
{{- end }}

{{- define "tsetcd.clusterEnv" -}}
{{ include "tsetcd.inPod.clusterEnv" . | replace "$(POD_NAMESPACE)" .Release.Namespace }}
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

{{/* A member's probe. Takes a list: the path, the user's timings and the default ones. */}}
{{- define "tsetcd.probe" -}}
{{- $timings := pick (index . 1 | default dict) "initialDelaySeconds" "periodSeconds" "timeoutSeconds" "failureThreshold" -}}
{{ merge (dict "httpGet" (dict "path" (first .) "port" "metrics")) $timings (last .) | toJson }}
{{- end }}

{{/* The specification of a PersistentVolumeClaim. Takes a `persistence` value. */}}
{{- define "tsetcd.claim" -}}
accessModes: [ReadWriteOnce]
resources: { requests: { storage: {{ quote .size }} } }
{{- with .storageClass }}
storageClassName: {{ quote . }}
{{- end }}
{{- end }}

{{/*
A Job that runs at a hook. Takes a dict: context, name, hooks, command, env, and whether its Secrets are optional:
Argo CD runs pre-upgrade hooks before the first sync too, which may be what creates the Secrets.
*/}}
{{- define "tsetcd.hook" -}}
{{- $ := .context -}}
{{- $template := include "tsetcd.hookPod" . -}}
{{- $annotations := dict "helm.sh/hook" .hooks "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" -}}
apiVersion: batch/v1
kind: Job
metadata:
  # A Job's pod template is immutable, so `kubectl apply` needs a new name for a new template.
  name: {{ include "tsetcd.name" $ }}-{{ .name }}-{{ sha256sum $template | trunc 5 }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- include "tsetcd.labels" (list $ .name) | nindent 4 }}
  annotations: {{ merge (dict) (($.Values.hooks).annotations | default dict) $annotations | toJson }}
spec:
  backoffLimit: 2
  activeDeadlineSeconds: 600
  ttlSecondsAfterFinished: 600
  template: {{- $template | nindent 4 }}
{{- end }}

{{- define "tsetcd.hookPod" -}}
{{- $ := .context -}}
{{- $hooks := $.Values.hooks | default dict -}}
{{- $container := include "tsetcd.container" $ | fromYaml -}}
{{- $volumes := include "tsetcd.volumes" $ | fromYamlArray -}}
{{- if .optional }}
{{- range concat $volumes ($container.envFrom | default list) }}
{{- with coalesce .secret .configMap .secretRef .configMapRef }}{{ $_ := set . "optional" true }}{{ end }}
{{- end }}
{{- end }}
{{- $resources := merge (dict "requests" (dict "cpu" "50m" "memory" "128Mi")) (pick ($.Values.resources | default dict) "limits") -}}
metadata:
  labels: {{ include "tsetcd.podLabels" (list $ .name $hooks.podLabels) }}
  annotations: {{ $hooks.podAnnotations | default dict | toJson }}
spec:
  {{- include "tsetcd.pod" $ | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: {{ .name }}
      {{- toYaml $container | nindent 6 }}
      command: {{ toJson .command }}
      env:
        {{- include "tsetcd.namespaceEnv" $ | nindent 8 }}
        {{- .env | nindent 8 }}
      resources: {{ $hooks.resources | default $resources | toJson }}
      volumeMounts: {{- include "tsetcd.volumeMounts" $ | nindent 8 }}
  volumes: {{ toJson $volumes }}
{{- end }}
