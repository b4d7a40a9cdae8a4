{{- define "quire.selector" -}}
app.kubernetes.io/name: {{ include "quire.app" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "quire.labels" -}}
{{ include "quire.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* The start of an object's metadata. Takes the root and a name. */}}
{{- define "quire.metadata" -}}
name: {{ index . 1 | quote }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  {{- include "quire.labels" (first .) | nindent 2 }}
{{- end }}

{{/* The metadata of a pod. Takes the root, its component and more annotations. */}}
{{- define "quire.podMetadata" -}}
{{- $root := first . -}}
labels:
  {{- merge (dict "app.kubernetes.io/component" (index . 1)) (include "quire.labels" $root | fromYaml) $root.Values.podLabels | toYaml | nindent 2 }}
annotations: {{ merge (index . 2) $root.Values.podAnnotations | toJson }}
{{- end }}

{{/* What the specs of all pods share. It ends with the volumes, so that more can follow. */}}
{{- define "quire.pod" -}}
serviceAccountName: {{ include "quire.name" . | quote }}
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
volumes:
  - {name: run, emptyDir: {medium: Memory, sizeLimit: 16Mi}}
  - {name: cluster, configMap: {name: {{ include "quire.name" . | quote }}}}
  {{- with .Values.tls.secret }}
  - {name: tls, secret: {secretName: {{ quote . }}}}
  {{- end }}
  {{- range .Values.extraVolumes }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{- define "quire.jobPod" -}}
restartPolicy: Never
{{ include "quire.clientPod" . }}
{{- end }}

{{/* A Job or the mirror runs where the brokers may. */}}
{{- define "quire.clientPod" -}}
automountServiceAccountToken: false
nodeSelector: {{ toJson .Values.brokers.nodeSelector }}
tolerations: {{ toJson .Values.brokers.tolerations }}
{{ include "quire.pod" . }}
{{- end }}

{{/* What all containers share. Takes the root, more variables and more mounts. */}}
{{- define "quire.container" -}}
{{- $v := (first .).Values -}}
image: {{ printf "%s:%s" $v.image.repository ($v.image.tag | default (first .).Chart.AppVersion) | quote }}
imagePullPolicy: {{ $v.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- with $v.objectStore.secret }}
envFrom:
  - secretRef: {name: {{ quote . }}}
{{- end }}
env:
  - {name: QUIRE_PROFILE_DIR, value: /run/quire}
  - {name: QUIRE_PROFILE, value: pod}
  - {name: NODE_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
  {{- with ($v.console.oidc).secret }}
  - {name: OIDC_CLIENT_SECRET, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: clientSecret}}}
  {{- end }}
  {{- range concat (index . 1) $v.extraEnv }}
  - {{ toJson . }}
  {{- end }}
volumeMounts:
  - {name: run, mountPath: /run/quire}
  - {name: cluster, mountPath: /etc/quire/cluster, readOnly: true}
  {{- if $v.tls.secret }}
  - {name: tls, mountPath: /etc/quire/tls, readOnly: true}
  {{- end }}
  {{- range concat (index . 2) $v.extraVolumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{/* Changes a pod and its container so that they start before the objects of this chart or of its parent exist, as in Argo CD's
     first sync. Takes the root and both. */}}
{{- define "quire.needNothing" -}}
{{- $pod := index . 1 }}
{{- $container := index . 2 }}
{{- $references := list }}
{{- range $pod.volumes }}
{{- $references = concat $references (list .configMap .secret) }}
{{- range (.projected).sources }}
{{- $references = concat $references (list .configMap .secret) }}
{{- end }}
{{- /* Neither can be optional. Helm's own upgrades find them, and helm template renders an installation. */}}
{{- if and (or .persistentVolumeClaim .csi) (first $).Release.IsInstall }}
{{- $_ := set (unset (unset . "persistentVolumeClaim") "csi") "emptyDir" dict }}
{{- end }}
{{- end }}
{{- range $container.env }}
{{- $references = concat $references (list (.valueFrom).secretKeyRef (.valueFrom).configMapKeyRef) }}
{{- end }}
{{- range $container.envFrom }}
{{- $references = append $references .secretRef }}
{{- end }}
{{- range compact $references }}
{{- $_ := set . "optional" true }}
{{- end }}
{{- $_ := unset $pod "priorityClassName" }}
{{- end }}

{{/* Gives a pod and its container the files and the passwords of the value apply. Takes the root and both. */}}
{{- define "quire.mountApply" -}}
{{- $apply := (first .).Values.apply }}
{{- $pod := index . 1 }}
{{- $container := index . 2 }}
{{- $sources := list }}
{{- if $apply.files }}
{{- $sources = append $sources (dict "configMap" (dict "name" (print (include "quire.name" (first .)) "-apply"))) }}
{{- end }}
{{- with $apply.configMap }}
{{- $sources = append $sources (dict "configMap" (dict "name" .)) }}
{{- end }}
{{- with $apply.secret }}
{{- $sources = append $sources (dict "secret" (dict "name" .)) }}
{{- $_ := set $container "envFrom" (append ($container.envFrom | default list) (dict "secretRef" (dict "name" .))) }}
{{- end }}
{{- $_ := set $pod "volumes" (append $pod.volumes (dict "name" "apply" "projected" (dict "sources" $sources))) }}
{{- $_ := set $container "volumeMounts" (append $container.volumeMounts (dict "name" "apply" "mountPath" "/etc/quire/apply" "readOnly" true)) }}
{{- end }}
