{{- if (.Values.tables).url }}{{/* helm upgrade --reuse-values of an earlier chart has no such value, and none of its defaults. */}}
{{- $t := .Values.tables }}
{{- $metadata := include "quire.metadata" (list . (print (include "quire.name" .) "-tables")) }}
{{- $selector := set (include "quire.selector" . | fromYaml) "app.kubernetes.io/component" "tables" | toJson }}
{{- $keep := required "tables.keep must say how long rows stay, such as 30d or forever. A table outlives its topic's retention." $t.keep }}
{{- $args := list $t.url (print "--keep=" $keep) "--metrics-listener=:9645" }}
{{- $mounts := list (dict "name" "tables-files" "mountPath" "/tmp") }}
{{- if $t.claim }}
{{- $mounts = append $mounts (dict "name" "tables" "mountPath" "/tables") }}
{{- end }}
{{- if .Values.tls.secret }}
{{- $args = append $args "--metrics-password-file=/etc/quire/metrics/token" }}
{{- $mounts = append $mounts (dict "name" "tables-metrics" "mountPath" "/etc/quire/metrics" "readOnly" true) }}
{{- end }}
{{- if not $t.topics }}
{{- fail "tables.topics must name the topics" }}
{{- end }}
{{- range $t.topics }}
{{- $args = append $args (print "--topics=" .) }}
{{- end }}
{{- $container := print (include "quire.container" (list . list $mounts)) "\nresources: " ($t.resources | default dict | toJson) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- $metadata | nindent 2 }}
spec:
  replicas: 1
  strategy: {type: Recreate} # the claim may not take two pods
  selector:
    matchLabels: {{ $selector }}
  template:
    metadata:
      {{- include "quire.podMetadata" (list . "tables" dict) | nindent 6 }}
    spec:
      {{- include "quire.clientPod" . | nindent 6 }}
        - {name: tables-files, emptyDir: {}} # the files that are being written
        {{- with $t.claim }}
        - {name: tables, persistentVolumeClaim: {claimName: {{ quote . }}}}
        {{- end }}
        {{- if .Values.tls.secret }}
        - name: tables-metrics # the pod waits until Kubernetes has written the key
          secret: {secretName: {{ print (include "quire.name" .) "-tables-metrics" | quote }}, items: [{key: token, path: token}]}
        {{- end }}
      initContainers:
        - name: prepare
          command: [quire, kubernetes, prepare]
          {{- $container | nindent 10 }}
      containers:
        - name: tables
          command: [quire, table, run]
          {{- /* Kubernetes expands $(NAME) in an argument, and turns $$ into $. */}}
          args: {{ concat $args ($t.extraArgs | default list) | toJson | replace "$" "$$" }}
          {{- $container | nindent 10 }}
          ports:
            - {name: tables-metrics, containerPort: 9645}
          {{- if .Values.tls.secret }}
          livenessProbe: # the command reads its certificate only when it starts
            exec: {command: [quire, kubernetes, prepare, --renew]}
            periodSeconds: 60
            timeoutSeconds: 30
            failureThreshold: 1
          {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- $metadata | nindent 2 }}
spec:
  clusterIP: None
  selector: {{ $selector }}
  ports:
    - {name: tables-metrics, port: 9645}
{{- end }}
