# For the check of unknown values. Templates cannot read values.yaml, so `known` repeats its keys. Everything below
# a known key counts as known.
known:
  # Helm and parent charts set these for every subchart.
  - global
  - enabled
  - tags
  - image\.(repository|tag|pullPolicy|pullSecrets)
  - fullname|replicas|bootstrap|maintenance|minReadySeconds|config|clusterDomain
  - (backup\.)?persistence\.(size|storageClass)
  - tls\.(existingSecret|clientCertAuth)
  - auth\.(existingSecret|passwordKey)
  - clientService\.(type|annotations)
  - probes\.(startup|liveness|readiness)\.(initialDelaySeconds|periodSeconds|timeoutSeconds|failureThreshold)
  - backup\.(enabled|to|keep|extraArgs|resources)
  - restore\.(args|existingClaim)
  - envFrom|serviceAccountName|extraVolumes|extraVolumeMounts|resources|podSecurityContext|securityContext
  - antiAffinity|affinity|topologySpreadConstraints|nodeSelector|tolerations|priorityClassName|podAnnotations|podLabels
  - hooks\.(scaleDown|annotations|podAnnotations|podLabels|resources)
  - serviceMonitor\.(enabled|labels|interval)
  - prometheusRule\.(enabled|labels)
  - networkPolicy\.(enabled|clientsFrom|metricsFrom)

# Unknown keys below these are mistakes. Others may be a parent chart's.
sections:
  - image
  - persistence
  - tls
  - auth
  - clientService
  - probes
  - backup
  - restore
  - hooks
  - serviceMonitor
  - prometheusRule
  - networkPolicy

# This chart's equivalents for the keys of Bitnami's etcd chart.
equivalents:
  auth.existingSecret: auth\.rbac\.(create|enabled|rootPassword|existingSecret)
  auth.passwordKey: auth\.rbac\.existingSecretPasswordKey
  tls.existingSecret: auth\.(client|peer)\.(secureTransport|useAutoTLS|existingSecret|enableAuthentication)
  backup.enabled: disasterRecovery\.enabled
  restore.args, or the runbook for a snapshot file: startFromSnapshot\.enabled
  replicas: (statefulset\.)?replicaCount
  fullname (only for a new release): (full)?nameOverride
  clientService.type: service\.type
  clientService.annotations: service\.annotations
  probes.startup: startupProbe|customStartupProbe
  probes.liveness: livenessProbe|customLivenessProbe
  probes.readiness: readinessProbe|customReadinessProbe
  config: autoCompactionMode|autoCompactionRetention|configuration|existingConfigmap|extraEnvVars|logLevel
  image.repository: image\.registry
