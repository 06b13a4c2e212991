# No image is published. Build deploy/Dockerfile and push it to your registry.
image: granary:dev
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# At least replicationFactor. An upgrade that leaves this unchanged keeps the count of kubectl scale or an autoscaler.
replicas: 3
# 3 or 5. Fixed at installation.
replicationFactor: 3
# The number in the first pod's name. Fixed at installation.
firstOrdinal: 0

tls:
  # With false, anyone who can reach a pod can read and write all data.
  enabled: true
  # Holds ca.crt, node.crt, node.key (or tls.crt, tls.key) and gossip.key. Default: NAME-tls.
  secret: ""
  # Holds gossip.key if the secret above does not, as with cert-manager.
  gossipSecret: ""

drain:
  # Before each upgrade, a job waits until the cluster can spare a pod.
  enabled: true
  # How long that job waits. Helm's --timeout, 5 minutes by default, must be at least a minute longer.
  jobTimeoutSeconds: 240
  # How long a stopping pod may drain or wait until it can be spared.
  timeoutSeconds: 3600
  # The pods of all jobs have their own, because an injected sidecar would keep them from finishing.
  podLabels: {}
  podAnnotations: {}

# Node configuration, as in docs/granary.yaml. The chart sets addresses, directories and bootstrap keys.
config:
  # Keeps sealed history off the volumes. Pass the credentials in env, or use serviceAccount.
  # archive:
  #   url: s3://bucket/granary?region=eu-west-1
  log:
    level: info
    format: json

# Further environment variables of the node, such as AWS_SECRET_ACCESS_KEY or OTEL_EXPORTER_OTLP_HEADERS from a secret.
# GRANARY_HOLD_UPGRADE=true keeps a rollback possible after a new image; see docs/operations/upgrades.md.
env: []

storage:
  size: 20Gi
  # Empty selects the default class.
  className: ""

# A node sizes its grain memory and its cache from the memory limit. Its load metrics and the default number of shards
# follow the CPU limit, or else the request.
resources:
  requests:
    cpu: "1"
    memory: 1536Mi
  limits:
    memory: 1536Mi

# Time that a restarted pod gets to catch up before a rolling update stops the next.
minReadySeconds: 30

serviceAccount:
  create: false
  # Default: NAME with create, otherwise the namespace's default account.
  name: ""
  # For a created account, such as eks.amazonaws.com/role-arn.
  annotations: {}
  # For an injected sidecar. The node has its own mount of the token.
  automountToken: false

rbac:
  # Lets the pods' account get this StatefulSet, and the job that applies replicas scale it. With false, grant the
  # former yourself, and choose that at installation.
  create: true

# Further volumes of the node's pod and their mounts, such as a connectors file, a CA bundle or a shared archive.
extraVolumes: []
extraVolumeMounts: []

# For all pods and containers. Your keys are merged with these; null removes one, such as runAsUser on OpenShift.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

# The arguments of granary restore, for helm template only; see docs/operations/deployment.md.
restore: []

clusterDomain: cluster.local
podLabels: {}
podAnnotations: {}
# All pods need the same CPU architecture.
nodeSelector: {}
tolerations: []
# From Kubernetes 1.35 on, a node takes the zone of its machine. Before that, name the zone of each pod's volume here,
# as in {granary-0: eu-west-1a}.
podZones: {}
# Replaces the default, which prefers equal numbers of pods in all zones.
topologySpreadConstraints: []
# Replaces the default, which prefers one pod per machine.
affinity: {}
