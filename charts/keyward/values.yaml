# docs/high-availability/kubernetes.md explains how to use this chart.
# Do not put secrets here: Helm stores the values with every revision.

image:
  # Required: where you have pushed the image, such as registry.example.com/keyward.
  repository: ""
  # The default is the chart's version. To pin a digest, use TAG@sha256:DIGEST.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: [] # such as [{name: registry}]

# The URL that clients use. The default is https:// and the Service's name.
url: ""

# An existing Secret with the keys "seal.key" and "database" (the PostgreSQL URL), unless "env" sets
# KEYWARD_DATABASE. All of its keys are files in /etc/keyward.
secret: keyward
# An existing Secret with tls.crt and tls.key. A renewed certificate needs no restart.
tlsSecret: keyward-tls
# Pods verify the database's certificate and host name, unless the URL has its own sslmode. For a
# private CA, specify an existing Secret with its certificate. A renewed CA needs no restart.
databaseCA:
  secret: ""
  key: ca.crt

# The number of nodes behind the Service.
replicas: 3

# How long cryptographic requests keep working during a database outage, such as 2m.
outageGrace: ""

# Flags of "keyward serve", such as {region: eu-west-1, log-format: json}. The settings "seal" and
# "seal-passphrase-file" replace seal.key in all pods.
settings: {}

# Environment variables for all pods, as in a container's specification.
env: []
envFrom: []

service:
  type: ClusterIP
  port: 443
  annotations: {}

exec:
  # Commands in a pod use the seal by default, unless the pod has AWS credentials. "false" is no
  # access control: anyone who can run a command in a pod can still specify the seal.
  useSeal: true

# Additional nodes that run software HSMs. Each needs a worker of its own.
hsms:
  # Use 3 for CloudHSM key stores. Without a number, Helm keeps the pods that are running, but
  # Argo CD and "helm template" render none.
  replicas: null
  storage: 10Gi
  # Refuse an upgrade that would restart a ready pod before one that is not ready.
  checkBeforeUpgrade: true

# Nightly and continuous backups. Required: set either a bucket or a claim.
backup:
  bucket: "" # s3://BUCKET/PREFIX, or "none" to run without backups
  s3Config: s3.env # the key in the Secret with the bucket's endpoint and credentials
  claim: "" # an existing PersistentVolumeClaim (ReadWriteMany); it is deleted with its namespace
  schedule: "0 3 * * *"
  keep: 14 # nightly backups; 0 keeps all
  resources: # also for restores
    requests: { cpu: 50m, memory: 128Mi }
    limits: { memory: 2Gi }

restore:
  # Any new text, such as the time, restores a backup into the empty database. Each works only once.
  id: ""
  # A backup file, or a directory or bucket. The default is the destination of the backups.
  from: ""
  # Restore even if that brings back access that a newer backup shows as revoked.
  allowRevokedAccess: false
  # More flags of "keyward admin restore", such as [--passphrase-file=/etc/keyward/passphrase].
  args: []

# The audit log exporter prints each event to its pod's log, and keeps its position on a volume.
events:
  enabled: true
  storage: 1Gi
  resources:
    requests: { cpu: 10m, memory: 64Mi }
    limits: { memory: 512Mi }

# These require the Prometheus Operator.
monitoring:
  serviceMonitor: false
  rules: false
  labels: {} # that your Prometheus selects
  tlsConfig: {} # the default trusts tls.crt for the host name in "url"

# For the volumes of the HSMs and the exporter. The default is the cluster's.
storageClass: ""

resources: # of each node
  requests: { cpu: 250m, memory: 256Mi }
  limits: { memory: 1Gi }

# The pods' user and group. Set it to null on OpenShift, which assigns one.
userID: 65532
serviceAccountName: "" # an existing one; keyward does not call the Kubernetes API
terminationGracePeriodSeconds: 60
startupSeconds: 600 # how long a node may take to start, including a schema upgrade

fullnameOverride: ""
commonLabels: {}
podLabels: {}
podAnnotations: {}
jobAnnotations: {} # for the pods of Jobs, which a service mesh's sidecar can keep from finishing

nodeSelector: {}
tolerations: []
affinity: {} # the chart adds the anti-affinity between its nodes
priorityClassName: ""
