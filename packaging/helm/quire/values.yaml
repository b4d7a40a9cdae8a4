# docs/how-to/kubernetes.md explains these values. values.schema.json checks them.

image:
  repository: quire
  tag: local # as `docker build -t quire:local .` makes it; "" is the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: [] # names of Secrets

nameOverride: "" # the label app.kubernetes.io/name; by default quire, or the alias in a parent chart
fullnameOverride: "" # the name of the pods and Services; by default RELEASE, or RELEASE-ALIAS
clusterDomain: cluster.local

brokers:
  replicas: 3
  storage: {size: 20Gi, className: ""} # to grow it later, follow the manual
  resources:
    requests: {cpu: 250m, memory: 1Gi}
    limits: {memory: 1Gi}
  nodeSelector: {}
  tolerations: []
  affinity: {}

controllers:
  separate: false # false: the first brokers are the controllers, and only replicas applies below
  replicas: 0 # 0: three, or one if that many brokers do not exist
  storage: {size: 5Gi, className: ""}
  resources:
    requests: {cpu: 100m, memory: 512Mi}
    limits: {memory: 512Mi}
  nodeSelector: {}
  tolerations: []
  affinity: {}

# Nodes fsync each record before they acknowledge it. To turn that off, set log.flush.interval.messages: "9223372036854775807", in quotes.
config: {} # settings of server.properties, such as log.retention.hours: 72

racks:
  enabled: false # adds a ClusterRole that reads nodes
  label: topology.kubernetes.io/zone

tls:
  secret: "" # has tls.crt, tls.key and ca.crt

users:
  secret: "" # has a key for each SCRAM user, with the password as its value; turns ACLs on
  superUsers: [admin]

apply: # files of quire apply, which a Job applies after each installation and upgrade
  files: {} # texts by file name, such as kafka.yaml, and the schema files that they name
  configMap: "" # an existing ConfigMap with such files
  secret: "" # has their passwords; each key is a variable, and a file beside them
  deleteRecords: false # allows a plan that deletes records; give it with --set, for one upgrade

external:
  enabled: false
  type: LoadBalancer # or NodePort, or ClusterIP behind a gateway
  host: "" # such as kafka-{ordinal}.example.com; with NodePort, by default the node's address
  port: 9095
  firstNodePort: 31090 # each broker adds its ordinal
  annotations: {} # of each Service; {ordinal} is replaced
  sourceRanges: []
  allowInsecure: false # allows it without tls.secret and users.secret

objectStore:
  secret: "" # has variables such as AWS_ACCESS_KEY_ID, for tiered storage and backups

tieredStorage:
  url: "" # such as s3://bucket/kafka?region=eu-west-1

backup:
  url: "" # such as s3://bucket/backups?region=eu-west-1, or file:///backups with claim
  claim: "" # a PersistentVolumeClaim to mount at /backups
  schedule: "0 3 * * *"
  verify: true
  keepLast: 7
  keepWithin: 30d
  resources: {}

mirror:
  from: "" # HOST:PORT of a cluster to copy into this one; separate several brokers with commas
  secret: "" # has client.properties for the source, and the files that it names; mounted at /etc/quire/source
  topics: [] # regular expressions for whole names; by default all
  excludeTopics: []
  groups: []
  excludeGroups: []
  throttle: "" # per second, such as 50MiB
  extraArgs: [] # more flags of quire mirror run, such as --no-security
  resources: {}

tables:
  url: "" # keeps Iceberg tables of topics: such as s3://bucket/tables?region=eu-west-1, or file:///tables with claim
  claim: "" # a PersistentVolumeClaim to mount at /tables
  topics: [] # regular expressions for whole names
  keep: "" # how long rows stay, such as 30d or forever; needed
  extraArgs: [] # more flags of quire table run, such as --drop=email
  resources: {}

console:
  service: false # false: only kubectl port-forward reaches it
  allowedHosts: []
  allowInsecure: false # allows the Service without users.secret or oidc
  oidc: # single sign-on; the redirect URI is the console's address with /signed-in
    issuerUrl: ""
    clientId: ""
    secret: "" # an existing Secret with the key clientSecret; a public client needs none
    userClaim: "" # such as email; by default sub
    userPrefix: "" # such as sso/; without it, an account that has the name of a local user cannot sign in
    groupsClaim: "" # such as groups, for ACLs of Group:NAME; it also applies to Kafka's OAuth logins
    allowedGroups: [] # who may sign in, or ["*"] for everybody; needed without users.secret

schemaRegistry:
  # Serves Confluent's API at NAME-schema-registry:8081, with the TLS, logins and ACLs of the Kafka listeners.
  # With tls.secret, it needs users.secret, and the certificate needs the name of that Service.
  enabled: false

http:
  # Writes and reads records over HTTP at NAME-http:8082, with the TLS, logins and ACLs of the Kafka listeners.
  # With tls.secret, it needs users.secret, and the certificate needs the name of that Service.
  enabled: false

serviceMonitor:
  enabled: false # with tls.secret, it logs in with the Secret NAME-metrics
  interval: 30s
  labels: {}

scaling:
  rebalance: true # gives new brokers partitions
  guard: true # lets only the chart's Job scale down, with a ValidatingAdmissionPolicy; Kubernetes 1.30 or later
  timeoutSeconds: 270 # of each Job around an upgrade; give helm a longer --timeout

terminationGracePeriodSeconds: 300 # a pod waits for all but the last 60 until it can stop safely
serviceAccount:
  annotations: {}
podAnnotations: {}
podLabels: {}
priorityClassName: ""
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
