{{- $name := include "quire.name" . }}
{{- $account := print $name "-upgrade" }}
{{- $before := "pre-upgrade,pre-rollback" }}
{{- /* A Job cannot change, so kubectl apply needs another name for other values. */}}
{{- $revision := list .Values .Chart.Version .Chart.AppVersion (include "quire.cluster" .) | toJson | sha256sum | trunc 7 }}
{{- $sets := list }}
{{- range include "quire.sets" . | fromJson }}
{{- $sets = append $sets .name }}
{{- end }}
{{- range $kind := list "ServiceAccount" "Role" "RoleBinding" }}
---
apiVersion: {{ ternary "v1" "rbac.authorization.k8s.io/v1" (eq $kind "ServiceAccount") }}
kind: {{ $kind }}
metadata:
  {{- include "quire.metadata" (list $ $account) | nindent 2 }}
    quire/revision: {{ quote $revision }}
  annotations:
    helm.sh/hook: {{ $before }}
    helm.sh/hook-weight: {{ ternary "-1" "-2" (eq $kind "RoleBinding") | quote }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- if eq $kind "Role" }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: {{ toJson $sets }}, verbs: [get, patch]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [{{ quote $name }}], verbs: [get, patch]}
  - {apiGroups: [""], resources: [serviceaccounts], resourceNames: [{{ quote $account }}], verbs: [get]}
  - {apiGroups: [batch], resources: [jobs], verbs: [list, delete]}
{{- else if eq $kind "RoleBinding" }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ quote $account }}}
subjects:
  - {kind: ServiceAccount, name: {{ quote $account }}, namespace: {{ quote $.Release.Namespace }}}
{{- end }}
{{- end }}

{{- /* Kubernetes expands $(NAME) in a value, and turns $$ into $. */}}
{{- $env := list (dict "name" "QUIRE_NEXT_CLUSTER" "value" (include "quire.cluster" . | replace "$" "$$")) (dict "name" "QUIRE_REVISION" "value" $revision) }}
{{- $mounts := list }}
{{- if .Values.users.secret }}
{{- $mounts = list (dict "name" "users" "mountPath" "/etc/quire/users" "readOnly" true) }}
{{- end }}
{{- $jobs := dict "before-upgrade" $before "after-upgrade" "post-install,post-upgrade,post-rollback" }}
{{- $apply := .Values.apply | default dict }}
{{- if or $apply.files $apply.configMap }}{{/* Not after a rollback: older files could delete records that newer ones keep. */}}
{{- $_ := set $jobs "apply" "post-install,post-upgrade" }}
{{- end }}
{{- range $command, $events := $jobs }}
{{- $pod := include "quire.jobPod" $ | fromYaml }}
{{- with $.Values.users.secret }}
{{- $_ := set $pod "volumes" (append $pod.volumes (dict "name" "users" "secret" (dict "secretName" .))) }}
{{- end }}
{{- $container := include "quire.container" (list $ $env $mounts) | fromYaml }}
{{- if eq $events $before }}
{{- $_ := set $pod "serviceAccountName" $account }}
{{- $_ := set $pod "automountServiceAccountToken" true }}
{{- include "quire.needNothing" (list $ $pod $container) }}
{{- else if eq $command "apply" }}
{{- include "quire.mountApply" (list $ $pod $container) }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "quire.metadata" (list $ (printf "%s-%s-%s" $name $command $revision)) | nindent 2 }}
    app.kubernetes.io/component: hook
    quire/cluster: {{ quote $name }}
    quire/revision: {{ quote $revision }}
  annotations:
    helm.sh/hook: {{ $events }}
    {{- if eq $command "apply" }}
    helm.sh/hook-weight: "1"
    {{- end }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: {{ add $.Values.scaling.timeoutSeconds 120 }}
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      {{- include "quire.podMetadata" (list $ "hook" dict) | nindent 6 }}
    spec:
      {{- toYaml $pod | nindent 6 }}
      containers:
        - name: quire
          command: [quire, kubernetes, {{ $command }}, --timeout, {{ $.Values.scaling.timeoutSeconds }}s
            {{- if and (eq $command "apply") $apply.deleteRecords }}, --delete-records{{ end }}]
          {{- toYaml $container | nindent 10 }}
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 512Mi}
{{- end }}
