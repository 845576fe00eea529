# A three-node cluster for Kubernetes 1.28 or later. See docs/kubernetes-manifest.md.
#
#   kubectl apply -f docker/kubernetes.yml -f docker/kubernetes-guard.yml
#
# Clients in the namespace use bootstrap.servers=weir:9092, http://weir:8081 for the schema registry, and http://weir:9324 for SQS and SNS.
# To open the web console at http://localhost:9680:
#
#   kubectl port-forward service/weir-console 9680
---
# Gives each pod a stable DNS name. The names must resolve before the pods are ready, because the pods need each other to get ready.
apiVersion: v1
kind: Service
metadata:
  name: weir-nodes
  labels: {app.kubernetes.io/name: weir}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: weir}
  ports:
    - {name: kafka, port: 9092}
    - {name: http, port: 9644}
---
# The bootstrap address, the schema registry, and the endpoint for SQS and SNS. It leads only to pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: weir
  labels: {app.kubernetes.io/name: weir}
spec:
  selector: {app.kubernetes.io/name: weir}
  ports:
    - {name: kafka, port: 9092}
    - {name: registry, port: 8081}
    - {name: sqs, port: 9324}
---
# The web console and the HTTP API. Other pods can look, but cannot read records or change anything here.
apiVersion: v1
kind: Service
metadata:
  name: weir-console
  labels: {app.kubernetes.io/name: weir}
spec:
  selector: {app.kubernetes.io/name: weir}
  # Each node keeps its own login sessions.
  sessionAffinity: ClientIP
  ports:
    - {name: console, port: 9680}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: weir
  labels: {app.kubernetes.io/name: weir}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: weir}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: weir
  labels: {app.kubernetes.io/name: weir}
spec:
  serviceName: weir-nodes
  # Change the number only here, and drain a broker before you remove it.
  replicas: 3
  # The first pod cannot get ready without the others, so all must start together. Updates still go one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  minReadySeconds: 5
  selector:
    matchLabels: {app.kubernetes.io/name: weir}
  template:
    metadata:
      labels: {app.kubernetes.io/name: weir}
    spec:
      automountServiceAccountToken: false
      # Otherwise a Service named "kafka" would add KAFKA_* variables.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: weir}
      containers:
        - name: weir
          image: weir
          imagePullPolicy: IfNotPresent
          command: [/bin/sh, -c]
          # The first three pods are the voters. Any further pod joins as a broker.
          args:
            - |
              [ "$KAFKA_NODE_ID" -lt 3 ] || export KAFKA_PROCESS_ROLES=broker
              exec /etc/kafka/docker/run
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: KAFKA_NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: DOMAIN
              value: weir-nodes.$(NAMESPACE).svc.cluster.local
            - name: KAFKA_CONTROLLER_QUORUM_VOTERS
              value: 0@weir-0.$(DOMAIN):9092,1@weir-1.$(DOMAIN):9092,2@weir-2.$(DOMAIN):9092
            - name: KAFKA_LISTENERS
              value: PLAINTEXT://:9092
            - name: KAFKA_ADVERTISED_LISTENERS
              value: PLAINTEXT://$(POD).$(DOMAIN):9092
            - name: KAFKA_WEIR_METRICS_LISTENER
              value: 0.0.0.0:9644
            - name: KAFKA_WEIR_HTTP_LISTENER
              value: 0.0.0.0:9680
            - name: KAFKA_WEIR_HTTP_HOSTS
              value: weir-console,weir-console.$(NAMESPACE),weir-console.$(NAMESPACE).svc,weir-console.$(NAMESPACE).svc.cluster.local
            - name: KAFKA_WEIR_REGISTRY_LISTENER
              value: 0.0.0.0:8081
            - name: KAFKA_WEIR_SQS_LISTENER
              value: 0.0.0.0:9324
            - name: KAFKA_DEFAULT_REPLICATION_FACTOR
              value: "3"
            - name: KAFKA_WEIR_NEW_QUEUES_DEDUP_TRANSACTIONS
              value: "true"
            - name: KAFKA_WEIR_NEW_QUEUES_DELETE_FINISHED
              value: "true"
            # A subdirectory, because the root of a volume may hold lost+found.
            - name: KAFKA_LOG_DIRS
              value: /var/lib/kafka/data/weir
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: http, containerPort: 9644}
            - {name: console, containerPort: 9680}
            - {name: registry, containerPort: 8081}
            - {name: sqs, containerPort: 9324}
          # Services still send new connections to a deleted pod for a moment. If it were gone, they would time out.
          lifecycle:
            preStop: {exec: {command: [/bin/sleep, "5"]}}
          # The HTTP listener opens after crash recovery, which may take up to 30 minutes here.
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
