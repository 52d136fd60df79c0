# The broker's gateway. In this example the broker's Service has the cluster IP 10.2.0.10.
# It runs in userspace mode and meets the "restricted" Pod Security Standard; see docs/install.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: sheaf-broker
data:
  sheaf.toml: |
    key = "key"
    metrics = ":9474"
    listen = ":4747"

    [[peer]]
    name = "clients"
    fingerprint = "0RY2X3Y-23MGEEP-P61YDBP-VYWDZ2X-35AM7V5-TZYCS3T-5CVAS7N-W3BCZCV"
    allowed = ["10.99.0.1"]

    [terminate]
    prefixes = ["10.2.0.10"]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: sheaf-broker
spec:
  # Two pods must never use the same key at the same time.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: sheaf-broker}
  template:
    metadata:
      labels: {app: sheaf-broker}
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
            - {name: quic, containerPort: 4747, protocol: UDP}
            - {name: tls, containerPort: 4747, protocol: TCP}
            - {name: metrics, containerPort: 9474}
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
          # A gateway that only listens is ready before any peer connects.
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
        - {name: config, configMap: {name: sheaf-broker}}
        - {name: key, secret: {secretName: sheaf-broker, defaultMode: 0440}}
        - {name: run, emptyDir: {}}
        - {name: state, emptyDir: {}}
---
apiVersion: v1
kind: Service
metadata:
  name: sheaf-broker
spec:
  type: LoadBalancer
  selector: {app: sheaf-broker}
  ports:
    - {name: quic, port: 4747, protocol: UDP}
    - {name: tls, port: 4747, protocol: TCP}
