{{- $name := include "keyward.name" . -}}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "keyward.metadata" (list . "api") | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels: { app: {{ $name }} }
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  template: {{- include "keyward.pod" (dict "root" . "component" "api") | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata: {{- include "keyward.metadata" (list . "api") | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- /* Applying the plain manifest must not undo a type that the operator has patched in. */}}
  {{- if ne .Values.service.type "ClusterIP" }}
  type: {{ .Values.service.type }}
  {{- end }}
  selector: { app: {{ $name }} }
  ports:
    - { name: https, port: {{ .Values.service.port }}, targetPort: https }
---
# The addresses of all nodes, with or without HSMs, for monitoring and restores.
apiVersion: v1
kind: Service
metadata: {{- include "keyward.metadata" (list . "nodes") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { keyward/node-of: {{ $name }} }
  ports:
    - { name: https, port: 4766 }
---
{{ include "keyward.disruptionBudget" (list . "api") }}
