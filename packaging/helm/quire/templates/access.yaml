{{- $name := include "quire.name" . }}
{{- $external := .Values.external }}
{{- range $ordinal := until (ternary (int .Values.brokers.replicas) 0 $external.enabled) }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "quire.metadata" (list $ (printf "%s-%d-external" $name $ordinal)) | nindent 2 }}
  annotations: {{ toJson $external.annotations | replace "{ordinal}" (toString $ordinal) }}
spec:
  type: {{ $external.type }}
  publishNotReadyAddresses: true # a broker leads partitions before its pod is ready
  {{- if eq $external.type "LoadBalancer" }}
  loadBalancerSourceRanges: {{ toJson $external.sourceRanges }}
  {{- end }}
  selector: {statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $ordinal }}}
  ports:
    - name: external
      port: {{ $external.port }}
      targetPort: 9095
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ add $external.firstNodePort $ordinal }}
      {{- end }}
{{- end }}
{{- if .Values.console.service }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "quire.metadata" (list . (print $name "-console")) | nindent 2 }}
spec:
  sessionAffinity: ClientIP # a login is known to one node
  selector:
    {{- include "quire.selector" . | nindent 4 }}
    app.kubernetes.io/component: broker
  ports:
    - {name: console, port: 8085}
{{- end }}
{{- if (.Values.schemaRegistry).enabled }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "quire.metadata" (list . (print $name "-schema-registry")) | nindent 2 }}
spec:
  selector: # every broker gives the same answers, so a client needs no affinity
    {{- include "quire.selector" . | nindent 4 }}
    app.kubernetes.io/component: broker
  ports:
    - {name: schema-registry, port: 8081}
{{- end }}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ quote $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ merge (include "quire.labels" . | fromYaml) .Values.serviceMonitor.labels | toJson }}
spec:
  selector:
    matchLabels:
      {{- include "quire.selector" . | nindent 6 }}
  endpoints:
    - {port: metrics, path: /metrics, interval: {{ .Values.serviceMonitor.interval }}}
    {{- if (.Values.mirror).from }}
    - port: mirror-metrics
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      relabelings: # docs/alerts.yml looks for the mirror in the brokers' job, and tells it from a node by its component
        - {action: replace, targetLabel: job, replacement: {{ quote $name }}}
        - {action: replace, targetLabel: component, replacement: mirror}
    {{- end }}
{{- end }}
