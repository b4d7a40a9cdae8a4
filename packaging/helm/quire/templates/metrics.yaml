{{- /* With TLS, the metrics need a login. A password that the chart drew would change with each helm template, as in Argo CD.
       So Kubernetes draws it, as the token of an account that has no rights. The mirror and the tables have others, which travel without TLS. */}}
{{- $name := include "quire.name" . }}
{{- $account := print $name "-metrics" }}
{{- $components := compact (list (and (.Values.mirror).from "mirror") (and (.Values.tables).url "tables")) }}
{{- $secrets := list $account }}
{{- range $components }}
{{- $secrets = append $secrets (printf "%s-%s-metrics" $name .) }}
{{- end }}
{{- if .Values.tls.secret }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "quire.metadata" (list . $account) | nindent 2 }}
automountServiceAccountToken: false
{{- range $secrets }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "quire.metadata" (list $ .) | nindent 2 }}
  annotations: {kubernetes.io/service-account.name: {{ quote $account }}}
type: kubernetes.io/service-account-token
data:
  username: {{ b64enc "metrics" }}
{{- end }}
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
    - port: metrics
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      {{- with .Values.tls.secret }}
      scheme: https
      tlsConfig:
        ca: {secret: {name: {{ quote . }}, key: ca.crt}}
        serverName: {{ printf "%s-0.%s.%s" $name $name (include "quire.domain" $) | quote }} # all nodes share the certificate
      basicAuth: {{ include "quire.basicAuth" $account }}
      {{- end }}
    {{- range $components }}
    - port: {{ . }}-metrics
      path: /metrics
      interval: {{ $.Values.serviceMonitor.interval }}
      {{- if $.Values.tls.secret }}
      basicAuth: {{ include "quire.basicAuth" (printf "%s-%s-metrics" $name .) }}
      {{- end }}
      relabelings: # docs/alerts.yml looks for it in the brokers' job, and tells it from a node by its component
        - {action: replace, targetLabel: job, replacement: {{ quote $name }}}
        - {action: replace, targetLabel: component, replacement: {{ . }}}
    {{- end }}
{{- end }}

{{- /* Takes the name of a Secret above. */}}
{{- define "quire.basicAuth" -}}
{{ dict "username" (dict "name" . "key" "username") "password" (dict "name" . "key" "token") | toJson }}
{{- end }}
