image:
  # Required: where you pushed the image of deploy/Dockerfile.
  repository: ""
  # Default: the version of the chart.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

# 1, 3 or 5. Fixed at the install: to change it, restore a backup into a new release.
replicas: 3

# The chart makes no secret, so no upgrade can change one. Give at most one of these two.
security:
  # A Secret with the key cluster.secret. Default: NAME-secret.
  secret: ""
  # Or a Secret with ca.crt, tls.crt and tls.key, for *.NAME-nodes.NAMESPACE.svc.cluster.local.
  certificates: ""

# The API, the console and the metrics. By default only the pod itself and `kubectl port-forward` reach them,
# and the console needs the token in the node's file console.token until access control is on.
# With security.certificates or one of these two, other pods do.
http:
  # A Secret with tls.crt and tls.key.
  certificate: ""
  # No TLS. Until access control is on, every pod may then do everything.
  insecure: false

# The etcd and ZooKeeper APIs.
endpoints:
  etcd: false
  zookeeper: false
  # A Secret with tls.crt and tls.key. Not needed with security.certificates.
  certificate: ""
  # No TLS. Until access control is on, every pod may then do everything.
  insecure: false

metrics:
  # A PodMonitor for the Prometheus Operator.
  podMonitor: false
  labels: {}
  interval: 30s
  # A Secret with the key token. Needed once access control is on.
  tokenSecret: ""
  # For HTTPS: a Secret with ca.crt, and a name in the certificate.
  # Defaults: the Secret of the certificate, and the name of the first node.
  caSecret: ""
  serverName: ""

# The largest size of the store.
quotaMiB: 512
# Request and limit of a node. 0: twice the quota plus 256. Add to it for groups, topics and files.
# On x64, a large store keeps its keys on disk.
memoryMiB: 0
# A request only: a throttled leader misses its heartbeats.
cpu: 250m

storage:
  size: 10Gi
  # Default: that of the Kubernetes cluster.
  className: ""

backup:
  enabled: true
  schedule: "17 */6 * * *"
  keep: 28
  size: 20Gi
  className: ""
  # A claim of your own, instead of NAME-backups.
  claim: ""

# Nodes with an empty volume wait for a backup, and no backups are taken: see docs/operations/kubernetes.md.
restore: false

# required: never two nodes on one machine. preferred: for a test cluster with few machines.
spread: required
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
# Where the platform assigns users, as OpenShift does, set all three to null.
user:
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000

clusterDomain: cluster.local
# More flags of `althing node`, such as ["--keep=10m"].
extraArgs: []
