{{- /* With TLS, the metrics need a login. A password that the chart drew would change with each helm template, as in Argo CD.
       So Kubernetes draws it, as the token of an account that has no rights. The mirror's is another, because it travels without TLS. */}}
{{- $name := include "quire.name" . }}
{{- $account := print $name "-metrics" }}
{{- $mirrorSecret := print $name "-mirror-metrics" }}
{{- if .Values.tls.secret }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "quire.metadata" (list . $account) | nindent 2 }}
automountServiceAccountToken: false
{{- range ternary (list $account) (list $account $mirrorSecret) (empty (.Values.mirror).from) }}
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
    {{- if (.Values.mirror).from }}
    - port: mirror-metrics
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      {{- if .Values.tls.secret }}
      basicAuth: {{ include "quire.basicAuth" $mirrorSecret }}
      {{- end }}
      relabelings: # docs/alerts.yml looks for the mirror in the brokers' job, and tells it from a node by its component
        - {action: replace, targetLabel: job, replacement: {{ quote $name }}}
        - {action: replace, targetLabel: component, replacement: mirror}
    {{- end }}
{{- end }}

{{- /* Takes the name of a Secret above. */}}
{{- define "quire.basicAuth" -}}
{{ dict "username" (dict "name" . "key" "username") "password" (dict "name" . "key" "token") | toJson }}
{{- end }}
