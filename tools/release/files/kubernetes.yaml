# Rendered from the Helm chart. docs/high-availability/kubernetes.md explains how to use it.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: keyward
  labels:
    app: keyward
    app.kubernetes.io/component: api
    app.kubernetes.io/instance: keyward
    app.kubernetes.io/name: keyward
    app.kubernetes.io/version: VERSION
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: keyward }
---
apiVersion: v1
kind: Service
metadata:
  name: keyward
  labels:
    app: keyward
    app.kubernetes.io/component: api
    app.kubernetes.io/instance: keyward
    app.kubernetes.io/name: keyward
    app.kubernetes.io/version: VERSION
spec:
  selector: { app: keyward }
  ports:
    - { name: https, port: 443, targetPort: https }
---
# The addresses of all nodes, with or without HSMs, for monitoring and restores.
apiVersion: v1
kind: Service
metadata:
  name: keyward-nodes
  labels:
    app: keyward-nodes
    app.kubernetes.io/component: nodes
    app.kubernetes.io/instance: keyward
    app.kubernetes.io/name: keyward
    app.kubernetes.io/version: VERSION
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { keyward/node-of: keyward }
  ports:
    - { name: https, port: 4766 }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: keyward
  labels:
    app: keyward
    app.kubernetes.io/component: api
    app.kubernetes.io/instance: keyward
    app.kubernetes.io/name: keyward
    app.kubernetes.io/version: VERSION
spec:
  replicas: 3
  selector:
    matchLabels: { app: keyward }
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  template:
    metadata:
      labels:
        app: keyward
        app.kubernetes.io/component: api
        app.kubernetes.io/instance: keyward
        app.kubernetes.io/name: keyward
        app.kubernetes.io/version: VERSION
        keyward/node-of: keyward
      annotations:
        kubectl.kubernetes.io/default-container: keyward
    spec:
      restartPolicy: Always
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: keyward
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app: keyward
              topologyKey: topology.kubernetes.io/zone
            weight: 100
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch # otherwise each start opens all files to the group
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: keyward
          args:
            - serve
            - --listen=0.0.0.0:4766
            - --tls-cert=/etc/keyward-tls/tls.crt
            - --tls-key=/etc/keyward-tls/tls.key
            - "--seal-key=/etc/keyward/seal.key"
          image: registry.example.com/keyward:VERSION
          imagePullPolicy: IfNotPresent
          env:
            - name: KEYWARD_DATABASE
              valueFrom:
                secretKeyRef:
                  key: database
                  name: keyward
            - name: KEYWARD_POD
              value: |-
                {
                  "address": "127.0.0.1:4766",
                  "certificate": "/tmp/endpoint/node-served.crt",
                  "hasJobs": false,
                  "name": "keyward",
                  "s3Config": "/etc/keyward/s3.env",
                  "seal": {
                    "sealKey": "/etc/keyward/seal.key"
                  },
                  "url": "https://keyward",
                  "useSeal": true
                }
            - name: XDG_CONFIG_HOME
              value: /tmp/config
            - name: KEYWARD_ENDPOINT_DIR
              value: /tmp/endpoint
            - name: KEYWARD_NO_INIT
              value: "true"
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 250m
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: outage, mountPath: /var/lib/keyward }
            - { name: secret, mountPath: /etc/keyward, readOnly: true }
            - { name: tls, mountPath: /etc/keyward-tls, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            - { name: tmp, mountPath: /var/tmp }
          ports:
            - { name: https, containerPort: 4766 }
          readinessProbe:
            httpGet: { path: /readyz, port: https, scheme: HTTPS }
            periodSeconds: 1
            # A busy node responds slowly. Removing it would overload the others.
            timeoutSeconds: 5
            failureThreshold: 3
          # A restart does not help a node that has lost its database, so only one that hangs is restarted.
          livenessProbe:
            httpGet: { path: /healthz, port: https, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          startupProbe:
            httpGet: { path: /healthz, port: https, scheme: HTTPS }
            periodSeconds: 2
            failureThreshold: 300
      volumes:
        - name: tmp
          emptyDir: {}
        - name: secret
          secret: { secretName: "keyward", defaultMode: 0400 }
        - name: tls
          secret:
            secretName: "keyward-tls"
            defaultMode: 0400
        - name: outage
          emptyDir: {}
