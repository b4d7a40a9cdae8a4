{{- /* Refused here, and not by the Job: Helm records a failed upgrade, and would uninstall only what that revision names. */}}
{{- $names := list }}
{{- range include "quire.sets" . | fromJson }}
{{- $names = append $names .name }}
{{- end }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- $labels := .metadata.labels | default dict }}
{{- if and (eq (get $labels "app.kubernetes.io/name") (include "quire.app" $)) (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (not (has .metadata.name $names)) }}
{{- fail (printf "the StatefulSet %s would be deleted, so controllers.separate and fullnameOverride cannot change: install a second release, and move the data with quire backup" .metadata.name) }}
{{- end }}
{{- end }}
{{- /* A pod asks only the release's other pods for data. If none of them gets an earlier claim, they start a second cluster. */}}
{{- if .Release.IsInstall }}
{{- $earlier := list }}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
{{- if and (regexMatch (printf "^data-%s(-controller)?-[0-9]+$" (include "quire.name" $)) .metadata.name) (not .metadata.deletionTimestamp) }}
{{- $earlier = append $earlier .metadata.name }}
{{- end }}
{{- end }}
{{- $reused := false }}
{{- range $set := include "quire.sets" . | fromJson }}
{{- range until (int $set.replicas) }}
{{- $reused = or $reused (has (printf "data-%s-%d" $set.name .) $earlier) }}
{{- end }}
{{- end }}
{{- if and $earlier (not $reused) }}
{{- fail (printf "no pod would use the claims %s of an earlier installation, so a new cluster would start without their data: install with the earlier brokers.replicas and controllers.separate, or delete the claims" (join ", " $earlier)) }}
{{- end }}
{{- end }}
{{- /* Leaves out what does not concern a running pod, so that adding brokers restarts none. */}}
{{- $checksum := omit (include "quire.cluster" . | fromJson) "brokers" "rebalance" | toJson | sha256sum }}
{{- $env := list (dict "name" "POD_NAME" "valueFrom" (dict "fieldRef" (dict "fieldPath" "metadata.name")))
                 (dict "name" "NODE_NAME" "valueFrom" (dict "fieldRef" (dict "fieldPath" "spec.nodeName"))) }}
{{- if .Values.tls.secret }}
{{- $token := dict "name" (print (include "quire.name" .) "-metrics") "key" "token" }}
{{- $env = append $env (dict "name" "METRICS_PASSWORD" "valueFrom" (dict "secretKeyRef" $token)) }}
{{- end }}
{{- range $component, $set := include "quire.sets" . | fromJson }}
{{- $selector := set (include "quire.selector" $ | fromYaml) "app.kubernetes.io/component" $component | toJson }}
{{- $broker := eq $component "broker" }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "quire.metadata" (list $ $set.name) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the nodes must find each other to become ready
  selector: {{ $selector }}
  ports:
    - {{ ternary "{name: kafka, port: 9092}" "{name: controller, port: 9093}" $broker }}
    - {name: metrics, port: 9644}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "quire.metadata" (list $ $set.name) | nindent 2 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow # or two unready pods would block every drain
  selector:
    matchLabels: {{ $selector }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "quire.metadata" (list $ $set.name) | nindent 2 }}
  annotations:
    {{- include "quire.guarded" $ | nindent 4 }}
    quire/replicas: {{ quote $set.replicas }}
    quire/chart: {{ quote $.Chart.Name }}
    argocd.argoproj.io/sync-options: Prune=confirm # Argo CD has no lookup, by which Helm refuses another name
spec:
  serviceName: {{ quote $set.name }}
  replicas: {{ $set.replicas }}
  podManagementPolicy: Parallel # the first pod waits for the others
  selector:
    matchLabels: {{ $selector }}
  template:
    metadata:
      {{- include "quire.podMetadata" (list $ $component (dict "quire/checksum" $checksum)) | nindent 6 }}
    spec:
      automountServiceAccountToken: {{ and $broker $.Values.racks.enabled }}
      terminationGracePeriodSeconds: {{ $.Values.terminationGracePeriodSeconds }}
      nodeSelector: {{ toJson $set.values.nodeSelector }}
      tolerations: {{ toJson $set.values.tolerations }}
      affinity: {{ toJson $set.values.affinity }}
      topologySpreadConstraints:
        - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {{ $selector }}}}
        {{- if and $.Values.racks.enabled (ne $.Values.racks.label "kubernetes.io/hostname") }}
        - {topologyKey: {{ quote $.Values.racks.label }}, maxSkew: 1, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {{ $selector }}}}
        {{- end }}
      {{- include "quire.pod" $ | nindent 6 }}
      containers:
        - name: quire
          command: [quire, kubernetes, start]
          {{- include "quire.container" (list $ $env (list (dict "name" "data" "mountPath" "/var/lib/kafka/data"))) | nindent 10 }}
          ports:
            {{- if $broker }}
            - {name: kafka, containerPort: 9092}
            - {name: internal, containerPort: 9094}
            {{- if ($.Values.http).enabled }}
            - {name: http, containerPort: 8082}
            {{- end }}
            {{- if ($.Values.schemaRegistry).enabled }}
            - {name: schema-registry, containerPort: 8081}
            {{- end }}
            {{- end }}
            - {name: controller, containerPort: 9093}
            - {name: metrics, containerPort: 9644}
            - {name: probes, containerPort: 9645}
          livenessProbe:
            httpGet: {path: /livez, port: 9645}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: 9645}
            periodSeconds: 2
            timeoutSeconds: 5
          lifecycle:
            preStop:
              exec:
                command: [quire, kubernetes, pre-stop, --timeout, {{ sub $.Values.terminationGracePeriodSeconds 60 }}s]
          resources: {{ toJson $set.values.resources }}
  volumeClaimTemplates:
    - apiVersion: v1 # as the API server stores it, or Argo CD sees a difference
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $set.values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ $set.values.storage.size }}}
{{- end }}
