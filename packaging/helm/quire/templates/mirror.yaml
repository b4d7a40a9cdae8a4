{{- if (.Values.mirror).from }}{{/* helm upgrade --reuse-values of an earlier chart has no such value, and none of its defaults. */}}
{{- $m := .Values.mirror }}
{{- $metadata := include "quire.metadata" (list . (print (include "quire.name" .) "-mirror")) }}
{{- $selector := set (include "quire.selector" . | fromYaml) "app.kubernetes.io/component" "mirror" | toJson }}
{{- $args := list (print "--from=" $m.from) "--metrics-listener=:9645" }}
{{- $mounts := list }}
{{- if $m.secret }}
{{- $args = append $args "--from-config=/etc/quire/source/client.properties" }}
{{- $mounts = list (dict "name" "mirror-source" "mountPath" "/etc/quire/source" "readOnly" true) }}
{{- end }}
{{- if .Values.tls.secret }}
{{- $args = append $args "--metrics-password-file=/etc/quire/metrics/token" }}
{{- $mounts = append $mounts (dict "name" "mirror-metrics" "mountPath" "/etc/quire/metrics" "readOnly" true) }}
{{- end }}
{{- range $flag, $patterns := dict "topic" $m.topics "exclude-topic" $m.excludeTopics "group" $m.groups "exclude-group" $m.excludeGroups }}
{{- range $patterns }}
{{- $args = append $args (printf "--%s=%s" $flag .) }}
{{- end }}
{{- end }}
{{- with $m.throttle }}
{{- $args = append $args (print "--throttle=" .) }}
{{- end }}
{{- $container := print (include "quire.container" (list . list $mounts)) "\nresources: " ($m.resources | default dict | toJson) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- $metadata | nindent 2 }}
spec:
  replicas: 1
  strategy: {type: Recreate} # a second mirror into the same cluster is refused
  selector:
    matchLabels: {{ $selector }}
  template:
    metadata:
      {{- include "quire.podMetadata" (list . "mirror" dict) | nindent 6 }}
    spec:
      {{- include "quire.clientPod" . | nindent 6 }}
        {{- with $m.secret }}
        - {name: mirror-source, secret: {secretName: {{ quote . }}}}
        {{- end }}
        {{- if .Values.tls.secret }}
        - name: mirror-metrics # the pod waits until Kubernetes has written the key
          secret: {secretName: {{ print (include "quire.name" .) "-mirror-metrics" | quote }}, items: [{key: token, path: token}]}
        {{- end }}
      initContainers:
        - name: prepare
          command: [quire, kubernetes, prepare]
          {{- $container | nindent 10 }}
      containers:
        - name: mirror
          command: [quire, mirror, run]
          {{- /* Kubernetes expands $(NAME) in an argument, and turns $$ into $. */}}
          args: {{ concat $args ($m.extraArgs | default list) | toJson | replace "$" "$$" }}
          {{- $container | nindent 10 }}
          ports:
            - {name: mirror-metrics, containerPort: 9645}
          {{- if .Values.tls.secret }}
          livenessProbe: # the mirror reads its certificate only when it starts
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
    - {name: mirror-metrics, port: 9645}
{{- end }}
