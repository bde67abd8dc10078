{{/* The specification of a Job that makes one backup. It takes the map of keyward.pod. */}}
{{- define "keyward.backupJob" -}}
activeDeadlineSeconds: 43200
podFailurePolicy:
  rules: # do not repeat an incomplete backup or a rejected PIN
    - action: FailJob
      onExitCodes: { operator: In, values: [75, 77] }
template: {{- include "keyward.pod" (set . "restart" "Never") | nindent 2 }}
{{- end }}

{{- if include "keyward.backups" . -}}
{{- $once := list "admin" "backup" -}}
{{- $nightly := append $once (printf "--keep=%d" (int .Values.backup.keep)) -}}
{{- $first := include "keyward.needsFirstBackup" . -}}
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "keyward.metadata" (list . "backup-nightly") | nindent 2 }}
  {{- include "keyward.afterNodes" . }}
  {{- if $first }}
  annotations: { keyward/first-backup: required }
  {{- end }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      {{- include "keyward.backupJob" (dict "root" . "component" "backup-nightly" "args" $nightly) | nindent 6 }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "keyward.metadata" (list . "backup-continuous") | nindent 2 }}
  {{- include "keyward.afterNodes" . }}
spec:
  replicas: 1
  strategy: { type: Recreate }
  selector:
    matchLabels: { app: {{ include "keyward.app" (list . "backup-continuous") }} }
  template:
    {{- $continuous := append $nightly "--continuous" }}
    {{- include "keyward.pod" (dict "root" . "component" "backup-continuous" "args" $continuous) | nindent 4 }}
{{- if $first }}
---
# The installation succeeds only if a backup does. The finished Job stays as the evidence.
apiVersion: batch/v1
kind: Job
metadata: {{- include "keyward.metadata" (list . "backup-first") | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 2
  {{- include "keyward.backupJob" (dict "root" . "component" "backup-first" "args" $once) | nindent 2 }}
{{- end }}
{{- end }}
