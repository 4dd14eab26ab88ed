{{- $name := include "tsetcd.name" . }}
{{- $scheme := include "tsetcd.scheme" . }}
{{- include "tsetcd.checkValues" . }}
{{- if and .Values.restore.args (gt (int .Values.replicas) 1) }}
{{- fail "restore.args needs replicas=1: restore one member, then remove restore.args and scale up" }}
{{- end }}
{{- range $flag := list "data-dir" "wal-dir" "config-file" }}
{{- if not (kindIs "invalid" (index ($.Values.config | default dict) $flag)) }}
{{- fail (printf "config.%s is not supported: a pod would take its volume for an empty one, and replace its member at every start" $flag) }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "tsetcd.labels" (list . "member") | nindent 4 }}
spec:
  serviceName: {{ $name }}-headless
  replicas: {{ int .Values.replicas }}
  # No member is ready before a majority runs.
  podManagementPolicy: Parallel
  minReadySeconds: {{ ternary .Values.minReadySeconds 35 (hasKey .Values "minReadySeconds") | int }}
  selector:
    matchLabels: {{- include "tsetcd.selector" (list . "member") | nindent 6 }}
  template:
    metadata:
      labels: {{ include "tsetcd.podLabels" (list . "member" .Values.podLabels) }}
      annotations: {{ merge (dict) .Values.podAnnotations (dict "prometheus.io/scrape" "true" "prometheus.io/port" "2381") | toJson }}
    spec:
      {{- include "tsetcd.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: 90
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{ toJson . }}
      {{- end }}
      {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "tsetcd.selector" (list . "member") | fromYaml)) }}
      {{- if .Values.affinity }}
      affinity: {{ toJson .Values.affinity }}
      {{- else if eq .Values.antiAffinity "hard" }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]
      {{- else }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, podAffinityTerm: {{ toJson $term }} }]
      {{- end }}
      containers:
        - name: member
          {{- include "tsetcd.container" . | nindent 10 }}
          command: [tsetcd, server, --chart=start]
          args:
            - --name=$(POD_NAME)
            - --data-dir=$(DATA_DIR)
            - --listen-client-urls={{ $scheme }}://0.0.0.0:2379
            - --listen-peer-urls={{ $scheme }}://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --advertise-client-urls={{ $scheme }}://$(POD_NAME).{{ include "tsetcd.inPod.peerDomain" . }}:2379
            - --initial-advertise-peer-urls=$(PEER_URL)
            # From one member to three without a time with two.
            - --max-learners=2
            {{- if .Values.tls.existingSecret }}
            - --cert-file=/etc/tsetcd/tls/tls.crt
            - --key-file=/etc/tsetcd/tls/tls.key
            {{- if .Values.tls.clientCertAuth }}
            - --client-cert-auth
            - --trusted-ca-file=/etc/tsetcd/tls/ca.crt
            {{- end }}
            - --peer-cert-file=/etc/tsetcd/tls/tls.crt
            - --peer-key-file=/etc/tsetcd/tls/tls.key
            - --peer-client-cert-auth
            - --peer-trusted-ca-file=/etc/tsetcd/tls/ca.crt
            # Peers are recognized by the name in their certificate, which clients lack, and not by their address, which
            # reaches DNS some time after a pod has started.
            - --peer-cert-allowed-hostname={{ $name }}-0.{{ include "tsetcd.inPod.peerDomain" . }}
            - --peer-skip-client-san-verification
            {{- end }}
            {{- range $flag, $value := .Values.config }}
            {{- if not (kindIs "invalid" $value) }}
            {{- /* As JSON, large numbers have no exponent. */}}
            - {{ printf "--%s=%s" $flag (ternary $value (toJson $value) (kindIs "string" $value)) | quote }}
            {{- end }}
            {{- end }}
          env:
            {{- include "tsetcd.namespaceEnv" . | nindent 12 }}
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: PEER_URL, value: "{{ $scheme }}://$(POD_NAME).{{ include "tsetcd.inPod.peerDomain" . }}:2380" }
            - { name: DATA_DIR, value: /var/lib/tsetcd/data }
            {{- include "tsetcd.inPod.clusterEnv" . | nindent 12 }}
            {{- if .Values.tls.existingSecret }}
            # Commands in a pod talk to its own member. The certificate does not cover the default endpoint.
            - { name: ETCDCTL_ENDPOINTS, value: "https://$(POD_NAME).{{ include "tsetcd.inPod.peerDomain" . }}:2379" }
            {{- end }}
            {{- range list "replicas" "bootstrap" "maintenance" }}
            - { name: {{ upper . }}, valueFrom: { configMapKeyRef: { name: {{ $name }}, key: {{ . }} } } }
            {{- end }}
            - { name: MAINTENANCE_FILE, value: /etc/chart-values/maintenance }
            {{- if .Values.auth.existingSecret }}
            - { name: ENABLE_AUTH, value: "true" }
            {{- end }}
            {{- with .Values.restore.args }}
            - { name: RESTORE_ARGS, value: {{ toStrings . | toJson | quote }} }
            {{- end }}
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
            - { name: metrics, containerPort: 2381 }
          # Joining or reading a large store may take minutes, and a restore hours.
          {{- $startup := dict "periodSeconds" 2 "timeoutSeconds" 5 "failureThreshold" (ternary 900 43200 (empty .Values.restore.args)) }}
          startupProbe: {{ include "tsetcd.probe" (list "/livez" (.Values.probes).startup $startup) }}
          # Does not depend on the other members: a restart would not bring them back.
          livenessProbe: {{ include "tsetcd.probe" (list "/livez" (.Values.probes).liveness (dict "periodSeconds" 10 "timeoutSeconds" 10 "failureThreshold" 6)) }}
          readinessProbe: {{ include "tsetcd.probe" (list "/readyz" (.Values.probes).readiness (dict "periodSeconds" 3 "timeoutSeconds" 5 "failureThreshold" 3)) }}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/tsetcd }
            - { name: chart-values, mountPath: /etc/chart-values, readOnly: true }
            {{- if and .Values.restore.args .Values.restore.existingClaim }}
            - { name: backups, mountPath: /backups, readOnly: true }
            {{- end }}
            {{- include "tsetcd.volumeMounts" . | nindent 12 }}
      volumes:
        - { name: chart-values, configMap: { name: {{ $name }} } }
        {{- include "tsetcd.volumes" . | nindent 8 }}
        {{- if and .Values.restore.args .Values.restore.existingClaim }}
        - { name: backups, persistentVolumeClaim: { claimName: {{ quote .Values.restore.existingClaim }} } }
        {{- end }}
  volumeClaimTemplates:
    # The API server adds apiVersion and kind, which Argo CD would otherwise report as a difference.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: { name: data }
      spec: {{- include "tsetcd.claim" .Values.persistence | nindent 8 }}
