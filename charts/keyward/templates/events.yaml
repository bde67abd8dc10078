{{- if .Values.events.enabled -}}
{{- $name := include "keyward.app" (list . "events") -}}
{{- $args := list "admin" "trail" "follow" "--start=oldest" "--position=/var/lib/keyward/position" -}}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "keyward.metadata" (list . "events") | nindent 2 }}
  {{- include "keyward.afterNodes" . }}
spec:
  replicas: 1
  selector:
    matchLabels: { app: {{ $name }} }
  serviceName: {{ $name }}
  podManagementPolicy: Parallel # otherwise an upgrade does not replace a pod that cannot start
  volumeClaimTemplates: {{- include "keyward.claim" (list . "position" .Values.events.storage) | nindent 4 }}
  template: {{- include "keyward.pod" (dict "root" . "component" "events" "args" $args) | nindent 4 }}
{{- end }}
