# Replicas of one hub behind one address; see docs/hubs.md. They run in userspace mode, and meet the
# "restricted" Pod Security Standard. Set the storage class, the image, --endpoint and --broker.
#
# The volume holds the hub's private key, its configuration and its sites, so back it up. It needs file
# locks and Unix permissions, as NFS 4 has them, and user 65532 must be able to write to it. Azure Files
# gives every file mode 0777, which the hub refuses, unless the storage class sets other modes in mountOptions.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: sheaf-hubs
spec:
  accessModes: [ReadWriteMany]
  #storageClassName: nfs
  resources:
    requests: {storage: 1Gi}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: sheaf-hubs
spec:
  replicas: 3
  # An update starts all new pods first, and gives the load balancer time to find them. The old pods
  # then stop at about the same time, so that few sites move twice.
  strategy:
    rollingUpdate: {maxSurge: 100%, maxUnavailable: 0}
  minReadySeconds: 30
  selector:
    matchLabels: {app: sheaf-hubs}
  template:
    metadata:
      labels: {app: sheaf-hubs}
    spec:
      # A gateway that is stopped first delivers the messages that it holds, which can take 30 s.
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          # The new pods of an update are spread without regard to the old ones.
          matchLabelKeys: [pod-template-hash]
          labelSelector:
            matchLabels: {app: sheaf-hubs}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Otherwise the kubelet would visit every site's file for each new pod, and open the key to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        # On SIGTERM the hub notifies its sites, so it needs no preStop hook.
        - name: sheaf
          image: sheaf:0.16.0
          # The first pod creates the key and the configuration from these flags. Later pods ignore the flags,
          # so make later changes with "sheaf set".
          args:
            - init
            - --up
            - --userspace
            - --metered
            - --endpoint=gw.example.net
            - --broker=mqtt://mosquitto.default.svc:1883
            - --listen=:4747
            - --metrics=:9474
          env:
            # The peers and invitations lie beside this file, and each pod's own state is in /var/lib/sheaf.
            - {name: SHEAF_CONFIG, value: /etc/sheaf/hub/sheaf.toml}
          ports:
            - {name: quic, containerPort: 4747, protocol: UDP}
            - {name: tls, containerPort: 4747, protocol: TCP}
            - {name: metrics, containerPort: 9474}
          # The first pod tests the broker, and every pod reads all peer files from the volume.
          startupProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
          # A hub is ready unless it is drained or its [health] check fails.
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
          resources:
            requests: {cpu: 250m, memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: shared, mountPath: /etc/sheaf}
            - {name: run, mountPath: /run/sheaf}
            - {name: state, mountPath: /var/lib/sheaf}
            #- {name: broker, mountPath: /etc/broker, readOnly: true}
      volumes:
        - {name: shared, persistentVolumeClaim: {claimName: sheaf-hubs}}
        - {name: run, emptyDir: {}}
        # A pod's bills end with the pod. The rules in alerts.yml keep each site's month in Prometheus.
        - {name: state, emptyDir: {}}
        # To adopt a broker with its certificate, uncomment this volume and its mount. "kubectl cp" cannot bring the
        # files into a pod, because the image has no tar.
        #   kubectl -n sheaf create secret tls sheaf-adopted-broker --cert server.crt --key server.key
        #   kubectl -n sheaf exec deployment/sheaf-hubs -- sheaf set adopt+=gw.example.net:8883 \
        #       --certificate /etc/broker/tls.crt --key /etc/broker/tls.key
        #- {name: broker, secret: {secretName: sheaf-adopted-broker, defaultMode: 0440}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: sheaf-hubs
spec:
  maxUnavailable: 1
  # A hub that is not ready has no sites, so evicting it disrupts nothing.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app: sheaf-hubs}
---
# This headless Service lets Prometheus find the pods.
apiVersion: v1
kind: Service
metadata:
  name: sheaf-hubs-metrics
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: sheaf-hubs}
  ports:
    - {name: metrics, port: 9474}
---
# The load balancer must choose a pod by the source address alone, because NATs change a site's port.
# UDP and TCP have separate affinities, so a site that returns from TLS to QUIC may change its replica.
#
# The Service carries UDP and TCP on one port. If your load balancer cannot do that, remove the TCP
# port. Sites then cannot connect from networks that block UDP. Two platforms need settings before
# you create the Service:
#   - EKS needs AWS Load Balancer Controller 2.13, "loadBalancerClass: service.k8s.aws/nlb", and the annotations
#       service.beta.kubernetes.io/aws-load-balancer-enable-tcp-udp-listener: "true"
#       service.beta.kubernetes.io/aws-load-balancer-scheme: internet-facing
#       service.beta.kubernetes.io/aws-load-balancer-target-group-attributes: stickiness.enabled=true,stickiness.type=source_ip
#   - GKE needs 1.36.2-gke.1498000, the HttpLoadBalancing add-on, and
#     "loadBalancerClass: networking.gke.io/l4-regional-external".
apiVersion: v1
kind: Service
metadata:
  name: sheaf-hubs
spec:
  type: LoadBalancer
  # The pods see the sites' own addresses, and no node passes a site on to another node.
  externalTrafficPolicy: Local
  sessionAffinity: ClientIP
  # This is the longest time that Kubernetes allows. It matters only on a node with several of the pods.
  sessionAffinityConfig:
    clientIP: {timeoutSeconds: 86400}
  selector: {app: sheaf-hubs}
  ports:
    - {name: quic, port: 4747, protocol: UDP}
    - {name: tls, port: 4747, protocol: TCP}
