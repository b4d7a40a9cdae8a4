# Three nodes without TLS or logins, for Kubernetes 1.28 or later. Clients bootstrap from quire.NAMESPACE.svc:9092.
# Set the image and create the ConfigMap quire-cluster first; see docs/how-to/kubernetes.md.
# The Helm chart also scales, and has TLS and logins.
apiVersion: v1
kind: Service
metadata:
  name: quire
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the nodes must find each other to become ready
  selector: {app: quire}
  ports:
    - {name: kafka, port: 9092}
    - {name: metrics, port: 9644}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quire
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: quire}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quire
spec:
  serviceName: quire
  replicas: 3 # must match the voters below
  podManagementPolicy: Parallel # no node is ready until two run
  minReadySeconds: 30 # time to rejoin the ISRs during an update
  selector:
    matchLabels: {app: quire}
  template:
    metadata:
      labels: {app: quire}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9644"}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: quire}
      containers:
        - name: quire
          image: quire:local
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            - name: KAFKA_NODE_ID
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
            - name: KAFKA_NODE_MACHINE
              valueFrom:
                fieldRef: {fieldPath: spec.nodeName}
            - {name: DOMAIN, value: "quire.$(NAMESPACE).svc"}
            - {name: POD, value: "quire-$(KAFKA_NODE_ID).$(DOMAIN)"}
            - name: CLUSTER_ID # no default, because two clusters with one id take each other's backups for their own
              valueFrom:
                configMapKeyRef: {name: quire-cluster, key: id}
            - {name: KAFKA_PROCESS_ROLES, value: "broker,controller"}
            - {name: KAFKA_CONTROLLER_QUORUM_VOTERS, value: "0@quire-0.$(DOMAIN):9093,1@quire-1.$(DOMAIN):9093,2@quire-2.$(DOMAIN):9093"}
            - {name: KAFKA_CONTROLLER_LISTENER_NAMES, value: CONTROLLER}
            - {name: KAFKA_LISTENERS, value: "PLAINTEXT://:9092,CONTROLLER://:9093"}
            - {name: KAFKA_ADVERTISED_LISTENERS, value: "PLAINTEXT://$(POD):9092,CONTROLLER://$(POD):9093"}
            - {name: KAFKA_ADMIN_LISTENER, value: ":9644"}
            - {name: KAFKA_LOG_DIRS, value: /var/lib/kafka/data}
            - {name: KAFKA_DEFAULT_REPLICATION_FACTOR, value: "3"}
            - {name: KAFKA_MIN_INSYNC_REPLICAS, value: "2"}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: controller, containerPort: 9093}
            - {name: metrics, containerPort: 9644}
          startupProbe: # the port opens after log recovery
            httpGet: {path: /livez, port: 9644}
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: {path: /livez, port: 9644}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: 9644}
            timeoutSeconds: 5
          resources:
            requests: {cpu: 250m, memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
            - {name: config, mountPath: /opt/kafka/config}
      volumes:
        - {name: config, emptyDir: {}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
