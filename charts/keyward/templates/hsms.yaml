{{- $replicas := include "keyward.hsmReplicas" . | int -}}
{{- if $replicas -}}
{{- $name := include "keyward.app" (list . "hsms") -}}
# The addresses of all HSM pods, for `configure-cli --machines`.
apiVersion: v1
kind: Service
metadata: {{- include "keyward.metadata" (list . "hsms") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # HSMs also work while their node has no database
  selector: { app: {{ $name }} }
  ports:
    - { name: https, port: 4766 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "keyward.metadata" (list . "hsms") | nindent 2 }}
  {{- include "keyward.afterNodes" . }}
spec:
  replicas: {{ $replicas }}
  selector:
    matchLabels: { app: {{ $name }} }
  serviceName: {{ $name }}
  # After an outage of all pods, each waits for the HSMs of the others.
  # Upgrades still replace one pod at a time.
  podManagementPolicy: Parallel
  volumeClaimTemplates: {{- include "keyward.claim" (list . "hsms" .Values.hsms.storage) | nindent 4 }}
  template: {{- include "keyward.pod" (dict "root" . "component" "hsms") | nindent 4 }}
---
{{ include "keyward.disruptionBudget" (list . "hsms") }}
{{- end }}
