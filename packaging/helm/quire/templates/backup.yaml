{{- with .Values.backup }}
{{- if .url }}
{{- $mounts := ternary list (list (dict "name" "backups" "mountPath" "/backups")) (empty .claim) }}
{{- $container := print (include "quire.container" (list $ list $mounts)) "\nresources: " (toJson .resources) }}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "quire.metadata" (list $ (print (include "quire.name" $) "-backup")) | nindent 2 }}
spec:
  schedule: {{ quote .schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        metadata:
          {{- include "quire.podMetadata" (list $ "backup" dict) | nindent 10 }}
        spec:
          {{- include "quire.jobPod" $ | nindent 10 }}
            {{- with .claim }}
            - {name: backups, persistentVolumeClaim: {claimName: {{ quote . }}}}
            {{- end }}
          # Each runs only if the one before it succeeded, so a failed backup prunes nothing.
          initContainers:
            - name: prepare
              command: [quire, kubernetes, prepare]
              {{- $container | nindent 14 }}
            - name: create
              command: [quire, backup, create, {{ quote .url }}]
              {{- $container | nindent 14 }}
            {{- if .verify }}
            - name: verify
              command: [quire, backup, verify, {{ quote .url }}]
              {{- $container | nindent 14 }}
            {{- end }}
          containers:
            - name: prune
              command: [quire, backup, prune, {{ quote .url }}, --keep-last, {{ quote .keepLast }}, --keep-within, {{ quote .keepWithin }}, --yes]
              {{- $container | nindent 14 }}
{{- end }}
{{- end }}
