{{/* Copies the map "from" to "to", joining nested keys with dots, as --set config.num.partitions=3 needs. */}}
{{- define "weir.flatten" -}}
{{- range $key, $value := .from }}
{{- if kindIs "map" $value }}
{{- include "weir.flatten" (dict "from" $value "to" $.to "prefix" (print $.prefix $key ".")) }}
{{- else if kindIs "slice" $value }}
{{- $_ := set $.to (print $.prefix $key) (join "," $value) }}
{{- else if not (kindIs "invalid" $value) }}
{{- $_ := set $.to (print $.prefix $key) (kindIs "string" $value | ternary $value (toJson $value)) }}
{{- end }}
{{- end }}
{{- end }}

{{/* The listeners and their security, as YAML. The value `config` cannot override these. */}}
{{- define "weir.ownSettings" -}}
{{- $v := .Values }}
{{- $protocol := print (eq $v.auth.mode "sasl" | ternary "SASL_" "") ($v.tls.enabled | ternary "SSL" "PLAINTEXT") }}
{{- $voters := list }}
{{- range until (int $v.voters) }}
{{- $voters = append $voters (printf "%d@%s-%d.%s:9093" . (include "weir.name" $) . (include "weir.domain" $)) }}
{{- end }}
controller.quorum.voters: {{ join "," $voters }}
listeners: CLIENTS://:9092,NODES://:9093{{ if $v.external.enabled }},EXTERNAL://:9094{{ end }}
listener.security.protocol.map: CLIENTS:{{ $protocol }},NODES:SSL,EXTERNAL:{{ $protocol }}
inter.broker.listener.name: NODES
ssl.keystore.type: PEM
ssl.keystore.location: /etc/kafka/secrets/tls-combined.pem
ssl.truststore.type: PEM
ssl.truststore.location: /etc/kafka/secrets/ca.crt
log.dirs: /var/lib/kafka/{{ include "weir.volumes" . | replace " " "/weir,/var/lib/kafka/" }}/weir  # the root of a volume may hold lost+found
weir.metrics.listener: 0.0.0.0:9644
{{- $users := prepend $v.auth.superUsers (print "User:" $v.tls.nodeSubject) }}
super.users: {{ eq $v.auth.mode "sasl" | ternary (append $users "User:admin") $users | join ";" | quote }}
{{- if ne $v.auth.mode "none" }}
listener.name.nodes.ssl.client.auth: required
authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
{{- end }}
{{- if eq $v.auth.mode "mtls" }}
ssl.client.auth: required
{{- end }}
{{- range $api, $port := include "weir.httpPorts" . | fromYaml }}
{{- $prefix := eq $api "console" | ternary "http" $api }}
weir.{{ $prefix }}.listener: 0.0.0.0:{{ $port }}
{{- if $v.tls.enabled }}
weir.{{ $prefix }}.tls.listener: CLIENTS
{{- end }}
{{- end }}
{{- range $key, $setting := dict "url" "url" "region" "s3.region" "endpoint" "s3.endpoint" }}
{{- with get $v.remote $key }}
weir.remote.{{ $setting }}: {{ quote . }}
{{- end }}
{{- end }}
{{- end }}

{{- define "weir.httpPorts" -}}
{{- range $api, $port := dict "console" 9680 "registry" 8081 "sqs" 9324 }}
{{- if (get $.Values $api).enabled }}
{{ $api }}: {{ $port }}
{{- end }}
{{- end }}
{{- end }}

{{/* Nothing here may depend on replicas, or scaling would restart every pod. */}}
{{- define "weir.serverProperties" -}}
{{- $settings := dict "default.replication.factor" (min 3 .Values.voters) "weir.new.queues.delete.finished" true "weir.new.queues.dedup.transactions" true }}
{{- $_ := set $settings "weir.http.hosts" (include "weir.serviceHosts" . | replace " " ",") }}
{{- if eq .Values.auth.mode "sasl" }}
{{- $_ := set $settings "sasl.enabled.mechanisms" "SCRAM-SHA-512,SCRAM-SHA-256" }}
{{- end }}
{{- include "weir.flatten" (dict "from" .Values.config "to" $settings "prefix" "") }}
{{- $own := include "weir.ownSettings" . | fromYaml }}
{{- range concat (keys $own | sortAlpha) (list "node.id" "broker.id" "process.roles" "advertised.listeners" "cordoned.log.dirs") }}
{{- if hasKey $settings . }}
{{- fail (printf "config cannot set %s, because the chart derives it from other values: see values.yaml" .) }}
{{- end }}
{{- end }}
{{- range $key, $value := mergeOverwrite $settings $own }}
{{ $key }}={{ toString $value | replace "\\" "\\\\" | replace "\n" "\\n" }}
{{- end }}
{{- end }}

{{/* `weir` in the chart's pods logs in as a node, so it works whatever happens to passwords and ACLs. */}}
{{- define "weir.clientProperties" -}}
bootstrap.servers={{ regexReplaceAll "[0-9]+@" (get (include "weir.ownSettings" . | fromYaml) "controller.quorum.voters") "" }}
security.protocol=SSL
ssl.keystore.type=PEM
ssl.keystore.location=/etc/kafka/secrets/tls-combined.pem
ssl.truststore.type=PEM
ssl.truststore.location=/etc/kafka/secrets/ca.crt
{{- end }}
