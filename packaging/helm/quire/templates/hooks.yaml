{{- $mounts := list }}
{{- if .Values.users.secret }}
{{- $mounts = list (dict "name" "users" "mountPath" "/etc/quire/users" "readOnly" true) }}
{{- end }}
{{- /* Kubernetes expands $(NAME) in a value, and turns $$ into $. */}}
{{- $env := list (dict "name" "QUIRE_NEXT_CLUSTER" "value" (include "quire.cluster" . | replace "$" "$$")) }}
{{- range $command, $events := dict "before-upgrade" "pre-upgrade,pre-rollback" "after-upgrade" "post-install,post-upgrade,post-rollback" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "quire.metadata" (list $ (print (include "quire.name" $) "-" $command)) | nindent 2 }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: {{ add $.Values.scaling.timeoutSeconds 120 }}
  template:
    metadata:
      {{- include "quire.podMetadata" (list $ "hook" dict) | nindent 6 }}
    spec:
      {{- include "quire.jobPod" $ | nindent 6 }}
        {{- with $.Values.users.secret }}
        - {name: users, secret: {secretName: {{ quote . }}}}
        {{- end }}
      containers:
        - name: quire
          command: [quire, kubernetes, {{ $command }}, --timeout, {{ $.Values.scaling.timeoutSeconds }}s]
          {{- include "quire.container" (list $ (ternary $env list (eq $command "before-upgrade")) $mounts) | nindent 10 }}
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 512Mi}
{{- end }}
