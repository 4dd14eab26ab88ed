# See docs/guides/kubernetes.md.

image:
  # Required: where you pushed the image `tsetcd`.
  repository: ''
  # Default: the chart's appVersion.
  tag: ''
  pullPolicy: IfNotPresent
  pullSecrets: []

# Number of members. Change it with `helm upgrade`, not with `kubectl scale`.
replicas: 3

# Whether pods with empty volumes may bootstrap a new cluster when no cluster answers. `auto`: only if the release was
# installed without existing volumes and has never been scaled. That needs Helm's access to the API server: with
# `helm template` or Argo CD, set it to false once the cluster runs.
bootstrap: auto

# Flags of `tsetcd server`, without the dashes.
config:
  auto-compaction-retention: 1h

persistence:
  size: 8Gi
  # Default: the cluster's default class.
  storageClass: ''

tls:
  # Name of a Secret with tls.crt, tls.key and ca.crt; turns TLS on for clients and peers. Cannot be added later.
  existingSecret: ''
  # Require a certificate of the same CA from clients.
  clientCertAuth: true

auth:
  # Name of a Secret whose key `password` is the password of the user root; turns authentication on.
  existingSecret: ''

backup:
  # Run `tsetcd backup run --continuous`.
  enabled: false
  # s3://BUCKET/PREFIX. Default: a volume, which outlives the release.
  to: ''
  keep: 7d,4w
  # Further flags, such as --s3-endpoint=URL or --recipient=age1...
  extraArgs: []
  persistence:
    size: 20Gi
    storageClass: ''
  resources:
    requests: { cpu: 50m, memory: 128Mi }

restore:
  # Flags of `tsetcd backup restore`, such as --from=s3://BUCKET/PREFIX. A new cluster then starts from that backup.
  # Needs `replicas: 1`.
  args: []
  # A PersistentVolumeClaim with backups, mounted at /backups.
  existingClaim: ''

# For the members and the backup job: credentials for S3, for example.
envFrom: []
serviceAccountName: ''
extraVolumes: []
extraVolumeMounts: []

resources:
  requests: { cpu: 100m, memory: 256Mi }

# `soft` prefers a node for each member, `hard` requires it. `affinity` replaces both.
antiAffinity: soft
affinity: {}
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
priorityClassName: ''
podAnnotations: {}

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }

securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }

clusterDomain: cluster.local
