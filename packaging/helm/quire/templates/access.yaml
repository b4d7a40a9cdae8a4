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
{{- if (.Values.http).enabled }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "quire.metadata" (list . (print $name "-http")) | nindent 2 }}
spec:
  selector:
    {{- include "quire.selector" . | nindent 4 }}
    app.kubernetes.io/component: broker
  ports:
    - {name: http, port: 8082}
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
