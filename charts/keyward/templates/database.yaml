{{- /* Only these hooks fill an empty database. The nodes wait for them. */ -}}
{{- $restore := .Values.restore -}}
{{- $backups := include "keyward.backups" . -}}
{{- $pod := dict "root" . "component" "database" "restart" "Never" -}}
{{- $args := list "prepare-database" "init" (print "--backups=" $backups) -}}

{{- if $restore.id -}}
{{- $id := kindIs "string" $restore.id | ternary $restore.id (toJson $restore.id) -}}
{{- $receipt := printf "%s-restored-%.12s" (include "keyward.name" .) (sha256sum $id) -}}
{{- $done := dict "configMapKeyRef" (dict "name" $receipt "key" "done" "optional" true) -}}
{{- $_ := set $pod "env" (list (dict "name" "KEYWARD_RESTORE_DONE" "valueFrom" $done)) -}}

{{- $from := $restore.from | default $backups | required "set restore.from to the backups' location" -}}
{{- $nodes := printf "--nodes=%s:4766" (include "keyward.app" (list . "nodes")) -}}
{{- $args = concat (list "prepare-database" "restore" $from $nodes) $restore.args -}}
# Created once the Job has succeeded. As a hook, it outlives rollbacks and the release.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $receipt }}
  labels: {{- include "keyward.labels" (list . "database") | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "1"
data:
  id: {{ toJson $id }}
  done: "true"
{{- end }}

{{- if or $restore.id (eq .Values.initialize "install") }}
---
apiVersion: batch/v1
kind: Job
metadata: {{- include "keyward.metadata" (list . "database") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-install{{ if $restore.id }},pre-upgrade{{ end }}
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
spec:
  backoffLimit: 0
  template:
    {{- $args = append $args (print "--s3-config=" (include "keyward.s3Config" .)) }}
    {{- include "keyward.pod" (set $pod "args" $args) | nindent 4 }}
{{- end }}
