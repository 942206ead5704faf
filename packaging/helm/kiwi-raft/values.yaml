# The manual's page "Kubernetes" (docs/kubernetes.md) explains these values.

# The number of members. Change it with `helm upgrade`, not with `kubectl scale`.
replicaCount: 3

# No image is published. Build one with `make dist`, and push it to your registry.
image:
  repository: ""
  # Empty for the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

resources:
  requests: { cpu: 500m, memory: 2Gi }
  # The caches are sized to fit this limit.
  limits: { memory: 2Gi }

persistence:
  size: 10Gi
  # Empty for the default class.
  storageClass: ""

# Runs a Kiwi in each pod, instead of the embedded engine. Fixed at the first installation.
kiwi:
  enabled: false
  image:
    repository: ""
    tag: ""
    pullPolicy: IfNotPresent
  command: /usr/local/bin/kiwi
  # Lines of kiwi.conf. The chart sets the address, the directories and the password, which is
  # `config.storage.password` or else random.
  config:
    db-instance-num: 3
  resources:
    requests: { cpu: 500m, memory: 2Gi }

# The StatefulSet of another release in this namespace, which this one is to join as a shard.
shardOf: ""

auth:
  # A Secret with the keys `password` and `cluster-secret`, and during a rotation `other-secret`.
  # Empty to have random ones generated.
  existingSecret: ""

tls:
  # Requires TLS on all ports, and certificates from both sides between the nodes.
  enabled: false
  # A Secret with `tls.crt`, `tls.key` and `ca.crt`. Empty to have a CA and a certificate generated.
  existingSecret: ""
  # Whether Redis clients must present a certificate from that CA too.
  requireClientCertificates: false

# Options of cluster.conf, by section. A change restarts the pods one at a time.
config:
  raft:
    # How long after a scale-down the surplus members are removed. It never applies to the others.
    remove_dead_after: 30s
    remove_dead_min_voters: 1

service:
  type: ClusterIP
  port: 6400
  annotations: {}

podDisruptionBudget:
  enabled: true

# Listens on IPv6 as well as IPv4.
ipv6: false
# For example, an account with a role for S3.
serviceAccountName: ""

# The pods idle instead of serving, so that `kubectl exec` can run `recover` or `restore` on their volumes.
maintenance: false
# Skips the check that an upgrade keeps a majority running.
allowUnsafeRollout: false

clusterDomain: cluster.local
nameOverride: ""
fullnameOverride: ""

podAnnotations: {}
podLabels: {}
# Spreads the pods evenly over the zones, unless topologySpreadConstraints is set. From Kubernetes 1.35, each node also
# takes its node.zone from there.
zoneAware: false
# Empty to prefer a different machine for each pod.
affinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }

# For the raft-proxy container, such as credentials for backups or an ACL file.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
