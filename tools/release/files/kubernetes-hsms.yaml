# Three nodes that run HSMs for those of kubernetes.yaml, with the same secrets. docs/high-availability/kubernetes.md explains them. All nodes must reach the
# TCP ports 2200 to 2299 of these pods.

# The name keyward-hsms has the addresses of all pods, for `configure-cli --machines`.
apiVersion: v1
kind: Service
metadata:
  name: keyward-hsms
  labels: { app: keyward-hsms }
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
  labels: { app: keyward-hsms }
spec:
  replicas: 3
  selector:
    matchLabels: { app: keyward-hsms }
  serviceName: keyward-hsms
  # After an outage of all pods, each waits for the HSMs of the others. Upgrades still replace one pod after the other.
  podManagementPolicy: Parallel
  volumeClaimTemplates:
    - metadata: { name: hsms }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
  template:
    metadata:
      labels: { app: keyward-hsms }
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 60
      # A pod waits rather than share a worker with another.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: keyward-hsms }
      # DoNotSchedule would leave out workers without a zone, and strand pods whose volumes are in one zone already.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: keyward-hsms }
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch # else each start opens the HSMs' files to the group
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: keyward
          image: registry.example.com/keyward:VERSION
          args:
            - serve
            - --listen=0.0.0.0:4766
            - --seal-key=/etc/keyward/seal.key
            - --tls-cert=/etc/keyward-tls/tls.crt
            - --tls-key=/etc/keyward-tls/tls.key
            - --hsms=/var/lib/keyward/hsms
          env:
            - name: KEYWARD_DATABASE
              valueFrom:
                secretKeyRef: { name: keyward, key: database }
            - name: KEYWARD_HSM_ADDRESS
              valueFrom:
                fieldRef: { fieldPath: status.podIP }
          ports:
            - { name: https, containerPort: 4766 }
          # A node is ready when its HSMs are in step with the others, so an upgrade stops one HSM of a cluster at a time.
          readinessProbe:
            httpGet: { path: /readyz, port: https, scheme: HTTPS }
            periodSeconds: 1
            # A busy node responds slowly. Removing it would overload the others.
            timeoutSeconds: 5
            failureThreshold: 3
          livenessProbe:
            httpGet: { path: /healthz, port: https, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          # A first start, and one that changes the tables, may take long.
          startupProbe:
            httpGet: { path: /healthz, port: https, scheme: HTTPS }
            periodSeconds: 2
            failureThreshold: 300
          resources:
            requests: { cpu: 250m, memory: 256Mi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: hsms, mountPath: /var/lib/keyward }
            - { name: seal, mountPath: /etc/keyward, readOnly: true }
            - { name: tls, mountPath: /etc/keyward-tls, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            - { name: tmp, mountPath: /var/tmp }
      volumes:
        # For commands run with "kubectl exec", such as a backup check.
        - name: tmp
          emptyDir: {}
        - name: seal
          secret:
            secretName: keyward
            defaultMode: 0400
            items: [{ key: seal.key, path: seal.key }]
        - name: tls
          secret: { secretName: keyward-tls, defaultMode: 0400 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: keyward-hsms
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: keyward-hsms }
