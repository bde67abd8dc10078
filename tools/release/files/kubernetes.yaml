# Three API nodes of keyward over one PostgreSQL database. docs/high-availability/kubernetes.md explains them, and how to make the two secrets:
#
#   keyward       database: the URL; seal.key: the file that unlocks the root key
#   keyward-tls   a certificate for the name that clients use, for example from cert-manager

apiVersion: apps/v1
kind: Deployment
metadata:
  name: keyward
  labels: { app: keyward }
spec:
  replicas: 3
  selector:
    matchLabels: { app: keyward }
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  template:
    metadata:
      labels: { app: keyward }
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: keyward }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: { app: keyward }
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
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
          env:
            - name: KEYWARD_DATABASE
              valueFrom:
                secretKeyRef: { name: keyward, key: database }
          ports:
            - { name: https, containerPort: 4766 }
          # A node that has lost its database gets no calls, or only until its grace ends. Restarting it would not help, so it is
          # restarted only if it hangs.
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
            - { name: outage, mountPath: /var/lib/keyward }
            - { name: seal, mountPath: /etc/keyward, readOnly: true }
            - { name: tls, mountPath: /etc/keyward-tls, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            - { name: tmp, mountPath: /var/tmp }
      volumes:
        # For commands run with "kubectl exec", such as a backup check.
        - name: tmp
          emptyDir: {}
        # For the events of a grace. Those that the database does not have yet are lost with the pod.
        - name: outage
          emptyDir: {}
        - name: seal
          secret:
            secretName: keyward
            defaultMode: 0400
            items: [{ key: seal.key, path: seal.key }]
        - name: tls
          secret: { secretName: keyward-tls, defaultMode: 0400 }
---
apiVersion: v1
kind: Service
metadata:
  name: keyward
  labels: { app: keyward }
spec:
  selector: { app: keyward }
  ports:
    - { name: https, port: 443, targetPort: https }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: keyward
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: keyward }
