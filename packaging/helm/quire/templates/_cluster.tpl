{{/* The label app.kubernetes.io/name. It is the chart's alias, so that a parent chart can have several clusters.
     The chart 0.3.0 ignored the alias, and the selector of its StatefulSet cannot change. */}}
{{- define "quire.app" -}}
{{- $app := .Values.nameOverride | default (.Chart.Name | lower | replace "_" "-") }}
{{- if and (ne $app "quire") (not .Values.nameOverride) }}
{{- with (lookup "apps/v1" "StatefulSet" .Release.Namespace (.Values.fullnameOverride | default .Release.Name)) }}
{{- $ofThisChart := eq (dig "metadata" "annotations" "quire/chart" $.Chart.Name .) $.Chart.Name }}
{{- if and $ofThisChart (eq (dig "spec" "selector" "matchLabels" "app.kubernetes.io/name" "" .) "quire") }}
{{- $app = "quire" }}
{{- end }}
{{- end }}
{{- end }}
{{- $app }}
{{- end }}

{{- define "quire.name" -}}
{{- $app := include "quire.app" . }}
{{- .Values.fullnameOverride | default (ternary .Release.Name (print .Release.Name "-" $app) (eq $app "quire")) }}
{{- end }}

{{- define "quire.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "quire.controllers" -}}
{{ .Values.controllers.replicas | default (ternary 3 1 (or .Values.controllers.separate (ge (int .Values.brokers.replicas) 3))) }}
{{- end }}

{{/* The StatefulSets by component, as JSON. */}}
{{- define "quire.sets" -}}
{{- $name := include "quire.name" . }}
{{- $sets := dict "broker" (dict "name" $name "replicas" .Values.brokers.replicas "values" .Values.brokers) }}
{{- if .Values.controllers.separate }}
{{- $_ := set $sets "controller" (dict "name" (print $name "-controller") "replicas" (int (include "quire.controllers" .)) "values" .Values.controllers) }}
{{- end }}
{{- toJson $sets }}
{{- end }}

{{/* The annotations by which the admission policy judges a change. The ConfigMap and the StatefulSets all have them, so that it
     accepts or refuses them together. */}}
{{- define "quire.guarded" -}}
quire/brokers: {{ quote .Values.brokers.replicas }}
quire/controllers: {{ include "quire.controllers" . | quote }}
quire/layout: {{ printf "separate=%t,tls=%t,domain=%s" .Values.controllers.separate (not (empty .Values.tls.secret)) .Values.clusterDomain | quote }}
{{- end }}

{{/* The settings that all nodes share. quire kubernetes adds those of each pod. */}}
{{- define "quire.settings" -}}
{{- $factor := min 3 .Values.brokers.replicas }}
{{- $inSync := max 1 (sub $factor 1) }}
{{- $s := dict "default.replication.factor" $factor "min.insync.replicas" $inSync "offsets.topic.replication.factor" $factor }}
{{- $_ := set $s "log.flush.interval.messages" 1 }}
{{- range list "transaction.state.log" "share.coordinator.state.topic" }}
{{- $_ := set $s (print . ".replication.factor") $factor }}
{{- $_ := set $s (print . ".min.isr") $inSync }}
{{- end }}
{{- if .Values.tls.secret }}
{{- $_ := set $s "admin.metrics.public" false }}
{{- end }}
{{- with .Values.tieredStorage.url }}
{{- $_ := set $s "remote.log.storage.system.enable" true }}
{{- $_ := set $s "remote.log.storage.url" . }}
{{- end }}
{{- if .Values.console.service }}
{{- $service := print (include "quire.name" .) "-console" }}
{{- $qualified := print $service "." .Release.Namespace }}
{{- $hosts := list $service $qualified (print $qualified ".svc") (print $service "." (include "quire.domain" .)) }}
{{- $_ := set $s "console.listener" ":8085" }}
{{- $_ := set $s "console.allowed.hosts" (join "," (concat $hosts .Values.console.allowedHosts)) }}
{{- $_ := set $s "console.ssl.enable" (not (empty .Values.tls.secret)) }}
{{- $_ := set $s "console.allow.insecure" .Values.console.allowInsecure }}
{{- end }}
{{- $oidc := .Values.console.oidc | default dict }}
{{- if or $oidc.issuerUrl $oidc.clientId $oidc.secret }}
{{- $_ := set $s "console.oidc.issuer.url" (required "console.oidc needs issuerUrl" $oidc.issuerUrl) }}
{{- $_ := set $s "console.oidc.client.id" (required "console.oidc needs clientId" $oidc.clientId) }}
{{- $_ := set $s "console.oidc.user.claim" ($oidc.userClaim | default "") }}
{{- with $oidc.userPrefix }}{{ $_ := set $s "console.oidc.user.prefix" . }}{{ end }}
{{- with $oidc.groupsClaim }}{{ $_ := set $s "sasl.oauthbearer.groups.claim.name" . }}{{ end }}
{{- with $oidc.allowedGroups }}{{ $_ := set $s "console.oidc.allowed.groups" (join "," .) }}{{ end }}
{{- end }}
{{- if (.Values.schemaRegistry).enabled }}{{/* helm upgrade --reuse-values of an earlier chart has no such value. */}}
{{- $_ := set $s "schema.registry.listener" ":8081" }}
{{- $_ := set $s "schema.registry.ssl.enable" (not (empty .Values.tls.secret)) }}
{{- end }}
{{- if (.Values.http).enabled }}
{{- $_ := set $s "http.listener" ":8082" }}
{{- $_ := set $s "http.ssl.enable" (not (empty .Values.tls.secret)) }}
{{- $service := print (include "quire.name" .) "-http" }}
{{- $inNamespace := print $service "." .Release.Namespace }}
{{- $_ := set $s "http.allowed.hosts" (join "," (list $service $inNamespace (print $inNamespace ".svc") (print $service "." (include "quire.domain" .)))) }}
{{- end }}
{{- range $key, $value := .Values.config }}
{{- $_ := set $s $key $value }}
{{- end }}
{{- if $oidc.secret }}{{/* A config provider keeps the secret out of the ConfigMap. */}}
{{- $_ := set $s "config.providers" (list (get $s "config.providers") "oidc" | compact | join ",") }}
{{- $_ := set $s "config.providers.oidc.class" "org.apache.kafka.common.config.provider.EnvVarConfigProvider" }}
{{- $_ := set $s "console.oidc.client.secret" "${oidc:OIDC_CLIENT_SECRET}" }}
{{- end }}
{{- toJson $s }}
{{- end }}

{{/* The cluster as quire kubernetes reads it: the type spec in internal/cli/kubernetes. */}}
{{- define "quire.cluster" -}}
{{- include "quire.check" . }}
{{- $v := .Values }}
{{- $external := dict }}
{{- if and $v.external.enabled (eq $v.external.type "NodePort") }}
{{- $external = dict "host" ($v.external.host | default "{nodeIP}") "port" $v.external.firstNodePort "portSteps" true }}
{{- else if $v.external.enabled }}
{{- $external = dict "host" $v.external.host "port" $v.external.port }}
{{- end }}
{{- dict "name" (include "quire.name" .) "domain" (include "quire.domain" .)
      "brokers" $v.brokers.replicas "controllers" (int (include "quire.controllers" .)) "separate" $v.controllers.separate
      "tls" (not (empty $v.tls.secret)) "users" (not (empty $v.users.secret)) "superUsers" $v.users.superUsers
      "rackLabel" (ternary $v.racks.label "" $v.racks.enabled) "rebalance" $v.scaling.rebalance
      "external" $external "settings" (include "quire.settings" . | fromJson) | toPrettyJson }}
{{- end }}

{{/* The rules that span several values. */}}
{{- define "quire.check" -}}
{{- $v := .Values }}
{{- $name := include "quire.name" . }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,39}$" $name) }}
{{- fail (printf "the name %s must begin with a letter, and have at most 40 letters, digits and hyphens: set fullnameOverride" $name) }}
{{- end }}
{{- if and (not $v.controllers.separate) (gt (int $v.controllers.replicas) (int $v.brokers.replicas)) }}
{{- fail "controllers.replicas is more than brokers.replicas: lower it, or set controllers.separate" }}
{{- end }}
{{- if and $v.users.secret (not $v.tls.secret) }}
{{- fail "users.secret needs tls.secret, because the nodes log in to each other with their certificate" }}
{{- end }}
{{- if $v.external.enabled }}
{{- if not (or $v.users.secret $v.external.allowInsecure) }}
{{- fail "external.enabled would open the cluster without a login: set tls.secret and users.secret, or external.allowInsecure" }}
{{- end }}
{{- if and (ne $v.external.type "NodePort") (not (contains "{ordinal}" $v.external.host)) }}
{{- fail "external.host needs {ordinal}, as in kafka-{ordinal}.example.com, because clients connect to each broker" }}
{{- end }}
{{- $first := int $v.external.firstNodePort }}
{{- $last := add $first $v.brokers.replicas -1 }}
{{- $limit := ternary 32767 65535 (le $first 32767) }}{{/* A higher first port means that the cluster has a range of its own. */}}
{{- if and (eq $v.external.type "NodePort") (gt $last $limit) }}
{{- fail (printf "the brokers need the node ports %d to %d, but the range ends at %d: lower external.firstNodePort" $first $last $limit) }}
{{- end }}
{{- if and $v.tls.secret (not $v.external.host) }}
{{- fail "external.host is needed with tls.secret: give a name that the certificate has" }}
{{- end }}
{{- end }}
{{- if and $v.console.service (not (or $v.users.secret ($v.console.oidc).issuerUrl $v.console.allowInsecure)) }}
{{- fail "console.service would open the console without a login: set users.secret, or console.allowInsecure" }}
{{- end }}
{{- $chosen := or ($v.console.oidc).allowedGroups (get $v.config "console.oidc.allowed.groups") }}
{{- if and ($v.console.oidc).issuerUrl (not (or $chosen $v.users.secret (get $v.config "authorizer.class.name"))) }}
{{- fail "console.oidc would let every account do everything: set users.secret for ACLs, or console.oidc.allowedGroups, in which * is everybody" }}
{{- end }}
{{- if and ($v.http).enabled $v.tls.secret (not $v.users.secret) }}
{{- fail "http.enabled with tls.secret needs users.secret: the listener asks for a login when another does, as that between the nodes then does" }}
{{- end }}
{{- if and ($v.schemaRegistry).enabled $v.tls.secret (not $v.users.secret) }}
{{- fail "schemaRegistry.enabled with tls.secret needs users.secret: the registry asks for a login when a listener does, as that between the nodes then does" }}
{{- end }}
{{- if and ($v.apply).files (eq (($v.apply).configMap | default "") (print $name "-apply")) }}
{{- fail (printf "apply.configMap is %s-apply, which is the name of the chart's ConfigMap for apply.files: rename it" $name) }}
{{- end }}
{{- if and (hasPrefix "file:" $v.backup.url) (not (or $v.backup.claim $v.extraVolumeMounts)) }}
{{- fail "backup.url is a directory: set backup.claim, and use file:///backups" }}
{{- end }}
{{- if and (hasPrefix "file:" $v.tieredStorage.url) (not $v.extraVolumeMounts) }}
{{- fail "tieredStorage.url is a directory: mount one that all pods share, with extraVolumes and extraVolumeMounts" }}
{{- end }}
{{- range list "node.id" "broker.id" "process.roles" "listeners" "advertised.listeners" "listener.security.protocol.map" "log.dir" "log.dirs" "log.dirs.lost" "metadata.log.dir" "admin.listener" "controller.quorum.voters" "controller.quorum.bootstrap.servers" "controller.quorum.auto.join.enable" }}
{{- if hasKey $v.config . }}
{{- fail (printf "config has %s, which the chart manages: remove it" .) }}
{{- end }}
{{- end }}
{{- range list "default.replication.factor" "offsets.topic.replication.factor" "transaction.state.log.replication.factor" "min.insync.replicas" }}
{{- if gt (int (get $v.config .)) (int $v.brokers.replicas) }}
{{- fail (printf "config has %s=%v, which is more than brokers.replicas" . (get $v.config .)) }}
{{- end }}
{{- end }}
{{- end }}
