{{- $v := .Values }}
{{- $volumes := include "weir.volumes" . | splitList " " }}
{{- $name := include "weir.name" . -}}
apiVersion: v1
kind: ServiceAccount
{{ include "weir.metadata" (dict "root" . "annotations" $v.serviceAccount.annotations) }}
{{- if $v.disruptionBudget }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "weir.metadata" (dict "root" .) }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "weir.selector" . }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
{{ include "weir.metadata" (dict "root" . "annotations" (dict "weir/fixed" (include "weir.fixed" .))) }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ $v.replicas }}
  # The first pod cannot get ready without the others, so all must start together. Updates still go one pod at a time.
  podManagementPolicy: Parallel
  # The explicit partition gives a deleted pod the newest revision, which finish.sh relies on.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  minReadySeconds: 5
  selector:
    matchLabels: {{ include "weir.selector" . }}
  template:
    metadata:
      labels: {{ merge (include "weir.selector" . | fromJson) $v.podLabels $v.commonLabels | toJson }}
      annotations:
        kubectl.kubernetes.io/default-container: weir
        # With a ConfigMap, a container that restarts would get new settings before its turn, even if they have broken another pod.
        weir/server: |
          {{- include "weir.serverProperties" . | trim | nindent 10 }}
        weir/client: |
          {{- include "weir.clientProperties" . | nindent 10 }}
        {{- with $v.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "weir.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 120
      {{- with $v.affinity }}
      affinity: {{ toJson . }}
      {{- else }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{ include "weir.selector" . }}
      {{- end }}
      {{- with $v.topologySpreadConstraints }}
      topologySpreadConstraints: {{ toJson . }}
      {{- else }}
      topologySpreadConstraints:
        - topologyKey: {{ $v.racks.label }}
          maxSkew: 1
          whenUnsatisfiable: {{ $v.racks.enabled | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector:
            matchLabels: {{ include "weir.selector" . }}
      {{- end }}
      {{- if $v.racks.enabled }}
      initContainers:
        {{- include "weir.copyShell" . | nindent 8 }}
        - name: rack
          image: {{ quote $v.jobs.kubectlImage }}
          {{- include "weir.container" . | nindent 10 }}
          command: [/tools/busybox, sh, -ec]
          args:
            - |
              kubectl get node "$MACHINE" -o 'jsonpath={.metadata.labels.{{ replace "." "\\." $v.racks.label }}}' >/tools/rack
              [ -s /tools/rack ] || { echo "the node $MACHINE has no label {{ $v.racks.label }}" >&2; exit 1; }
          env:
            - {name: MACHINE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          resources: {{ toJson $v.jobs.resources }}
          volumeMounts:
            - {name: tools, mountPath: /tools}
            - {name: token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount}
      {{- end }}
      containers:
        - name: weir
          image: {{ include "weir.image" . | quote }}
          {{- include "weir.container" . | nindent 10 }}
          command: [/bin/sh, -c]
          args:
            - |
              {{- .Files.Get "scripts/start.sh" | trim | nindent 14 }}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: DOMAIN, value: {{ include "weir.domain" . }}}
            - {name: VOTERS, value: {{ quote $v.voters }}}
            - {name: WEIR_COMMAND_CONFIG, value: /mnt/shared/config/client.properties}
            {{- if $v.external.enabled }}
            - {name: EXTERNAL_HOST, value: {{ $v.external.host | default (print "$(POD)." $v.external.domain) | quote }}}
            {{- if eq $v.external.type "NodePort" }}
            - {name: FIRST_NODE_PORT, value: {{ quote $v.external.firstNodePort }}}
            {{- end }}
            {{- end }}
            {{- with $v.backup.keySecret }}
            - {name: KAFKA_WEIR_BACKUP_KEY, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: key}}}
            {{- end }}
            {{- range $v.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          {{- with $v.remote.existingSecret }}
          envFrom: [{secretRef: {name: {{ quote . }}}}]
          {{- end }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: nodes, containerPort: 9093}
            - {name: metrics, containerPort: 9644}
            {{- if $v.external.enabled }}
            - {name: external, containerPort: 9094}
            {{- end }}
            {{- range $api, $port := include "weir.httpPorts" . | fromYaml }}
            - {name: {{ $api }}, containerPort: {{ $port }}}
            {{- end }}
          # Services still send new connections to a deleted pod for a moment. If it were gone, they would time out.
          lifecycle:
            preStop: {exec: {command: [/bin/sleep, "5"]}}
          # The HTTP listener opens after crash recovery, which may take up to 30 minutes here.
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          resources: {{ toJson $v.resources }}
          volumeMounts:
            {{- range $volumes }}
            - {name: {{ . }}, mountPath: /var/lib/kafka/{{ . }}}
            {{- end }}
            - {name: config, mountPath: /mnt/shared/config}
            - {name: tls, mountPath: /etc/kafka/secrets}
            - {name: tmp, mountPath: /tmp}
            - {name: tmp, mountPath: /var/tmp}
            {{- if $v.racks.enabled }}
            - {name: tools, mountPath: /tools, readOnly: true}
            {{- end }}
            {{- range $v.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - name: config
          downwardAPI:
            items:
              - {path: server.properties, fieldRef: {fieldPath: "metadata.annotations['weir/server']"}}
              - {path: client.properties, fieldRef: {fieldPath: "metadata.annotations['weir/client']"}}
        - {name: tls, secret: {secretName: {{ include "weir.tlsSecret" . | quote }}}}
        - {name: tmp, emptyDir: {}}
        {{- if $v.racks.enabled }}
        - {name: tools, emptyDir: {}}
        - name: token
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
        {{- end }}
        {{- range $v.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    {{- range $volumes }}
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: {{ . }}}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $v.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ $v.storage.size }}}
    {{- end }}
