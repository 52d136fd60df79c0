# The clients' gateway. Clients connect to sheaf-clients:1883 instead of the broker.
# It runs in userspace mode and meets the "restricted" Pod Security Standard; see docs/install.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: sheaf-clients
data:
  sheaf.toml: |
    key = "key"
    metrics = ":9474"
    address = ["10.99.0.1"]

    [[peer]]
    name = "broker"
    fingerprint = "T1R4SAM-QG65WJ9-F9JRTQR-25KW9N5-N6M8CZ4-Z7T9S9S-0ESR6GA-2PQ1XAH"
    endpoint = "gw.example.net:4747"
    allowed = ["10.2.0.10"]

    [[forward]]
    from = "tcp:0.0.0.0:1883"
    to = "10.2.0.10:1883"
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: sheaf-clients
spec:
  # Two pods must never use the same key at the same time.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: sheaf-clients}
  template:
    metadata:
      labels: {app: sheaf-clients}
    spec:
      # A gateway that is stopped first delivers the messages that it holds, which can take 30 s.
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: sheaf
          image: sheaf:0.16.0
          env:
            - {name: CREDENTIALS_DIRECTORY, value: /run/credentials}
          ports:
            - {name: mqtt, containerPort: 1883}
            - {name: metrics, containerPort: 9474}
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
          # The pod receives clients only while the peer is up.
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/sheaf}
            - {name: key, mountPath: /run/credentials}
            - {name: run, mountPath: /run/sheaf}
            - {name: state, mountPath: /var/lib/sheaf}
      volumes:
        - {name: config, configMap: {name: sheaf-clients}}
        - {name: key, secret: {secretName: sheaf-clients, defaultMode: 0440}}
        - {name: run, emptyDir: {}}
        - {name: state, emptyDir: {}}
---
apiVersion: v1
kind: Service
metadata:
  name: sheaf-clients
spec:
  type: ClusterIP
  selector: {app: sheaf-clients}
  ports:
    - {name: mqtt, port: 1883}
