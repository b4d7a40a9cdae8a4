{{- with (.Values.apply).files }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "quire.metadata" (list $ (print (include "quire.name" $) "-apply")) | nindent 2 }}
data: {{ toJson . }}
{{- end }}
