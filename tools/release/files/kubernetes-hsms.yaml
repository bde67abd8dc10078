# Rendered from the Helm chart. docs/high-availability/kubernetes.md explains how to use it.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: keyward-hsms
  labels:
    app: keyward-hsms
    app.kubernetes.io/component: hsms
    app.kubernetes.io/instance: keyward
    app.kubernetes.io/name: keyward
    app.kubernetes.io/version: VERSION
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: keyward-hsms }
---
# The addresses of all HSM pods, for `configure-cli --machines`.
apiVersion: v1
kind: Service
metadata:
  name: keyward-hsms
  labels:
    app: keyward-hsms
    app.kubernetes.io/component: hsms
    app.kubernetes.io/instance: keyward
    app.kubernetes.io/name: keyward
    app.kubernetes.io/version: VERSION
spec:
  clusterIP: None
  publishNotReadyAddresses: true # HSMs also work while their node has no database
  selector: { app: keyward-hsms }
  ports:
    - { name: https, port: 4766 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: keyward-hsms
  labels:
    app: keyward-hsms
    app.kubernetes.io/component: hsms
    app.kubernetes.io/instance: keyward
    app.kubernetes.io/name: keyward
    app.kubernetes.io/version: VERSION
  annotations: { argocd.argoproj.io/sync-wave: "1" }
spec:
  replicas: 3
  selector:
    matchLabels: { app: keyward-hsms }
  serviceName: keyward-hsms
  # After an outage of all pods, each waits for the HSMs of the others.
  # Upgrades still replace one pod at a time.
  podManagementPolicy: Parallel
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: { name: hsms }
      spec:
        volumeMode: Filesystem
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: "10Gi" }
  template:
    metadata:
      labels:
        app: keyward-hsms
        app.kubernetes.io/component: hsms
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
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: keyward-hsms
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app: keyward-hsms
            topologyKey: kubernetes.io/hostname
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
            - --hsms=/var/lib/keyward/hsms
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
            - name: KEYWARD_HSM_ADDRESS
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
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
            - { name: hsms, mountPath: /var/lib/keyward }
            - { name: secret, mountPath: /etc/keyward, readOnly: true }
            - { name: tls, mountPath: /etc/keyward-tls, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            - { name: tmp, mountPath: /var/tmp }
          ports:
            - { name: https, containerPort: 4766 }
          readinessProbe:
            # Rollouts and drains wait until this pod's HSMs have rejoined their clusters, and stay there.
            # Faults that all pods share do not count, because a rollout deletes unready pods at once.
            httpGet: { path: "/readyz/hsms?own", port: https, scheme: HTTPS }
            periodSeconds: 2
            successThreshold: 5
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
