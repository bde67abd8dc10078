{{- /*
Only this Job fills an empty database. The nodes wait for it. Under Helm, it is a hook, which also
stops an upgrade whose pods could not use the database. In a rendered chart, it is an ordinary
resource, which all tools treat alike.
*/ -}}
{{- $restore := .Values.restore -}}
{{- $hook := include "keyward.underHelm" . -}}
{{- $mayInitialize := include "keyward.mayInitialize" . -}}
{{- if or $restore.id $hook $mayInitialize -}}

{{- $installed := include "keyward.installedReceipt" . -}}
{{- $backups := include "keyward.backups" . -}}
{{- $pod := dict "root" . "component" "database" "restart" "Never" -}}
{{- $args := list "prepare-database" "init" (print "--backups=" $backups) -}}
{{- $retries := 0 -}}

{{- if $restore.id -}}
{{- /*
A used ID is recorded in the restored database and in its backups, which outlive the namespace.
Helm also leaves a receipt. A rendered one would be applied before the Job has run.
*/ -}}
{{- $request := include "keyward.restoreRequest" . -}}
{{- $receipt := printf "%s-restored-%s" (include "keyward.name" .) $request -}}
{{- $done := dict "configMapKeyRef" (dict "name" $receipt "key" "done" "optional" true) -}}
{{- $_ := set $pod "env" (list
  (dict "name" "KEYWARD_RESTORE_DONE" "valueFrom" $done)
  (dict "name" "KEYWARD_RESTORE_REQUEST" "value" $request)
  (dict "name" "KEYWARD_RESTORE_HISTORY" "value" $backups)) -}}

{{- $from := $restore.from | default $backups | required "set restore.from to the backups' location" -}}
{{- $nodes := printf "--nodes=%s:4766" (include "keyward.app" (list . "nodes")) -}}
{{- $args = concat (list "prepare-database" "restore" $from $nodes) $restore.args -}}
{{- if $restore.allowRevokedAccess }}{{ $args = append $args "--allow-revoked-access" }}{{ end -}}

{{- if $hook -}}
# Created once the Job has succeeded. As a hook, it outlives rollbacks and the release.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $receipt }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "keyward.labels" (list . "database") | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "1"
data:
  id: {{ include "keyward.restoreID" . | toJson }}
  done: "true"
{{- end -}}

{{- else if not $mayInitialize -}}
{{- $_ := set $pod "env" (list (dict "name" "KEYWARD_INSTALLED" "value" $installed)) -}}

{{- else if not $hook -}}
{{- /* Applying a failed Job again would not repeat it, so it retries until the cause is fixed. */ -}}
{{- $_ := set $pod "restart" "OnFailure" -}}
{{- $retries = 10000 -}}
{{- end -}}

{{- $args = append $args (print "--s3-config=" (include "keyward.s3Config" .)) -}}
{{- $template := include "keyward.pod" (set $pod "args" $args) }}
---
apiVersion: batch/v1
kind: Job
{{- if $hook }}
metadata: {{- include "keyward.metadata" (list . "database") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
{{- else }}
{{- /* A Job's template is immutable, so another template needs another name. */}}
metadata: {{- include "keyward.metadata" (list . (sha256sum $template | printf "-%.8s") "database") | nindent 2 }}
{{- end }}
spec:
  backoffLimit: {{ $retries }}
  {{- if not $retries }}
  podFailurePolicy:
    rules: # replace an evicted pod, which has committed either everything or nothing
      - action: Ignore
        onPodConditions: [{ type: DisruptionTarget, status: "True" }]
  {{- end }}
  template: {{- $template | nindent 4 }}

{{- if and $hook (not (include "keyward.wasInstalled" .)) }}
---
# Created once the Job has succeeded. As a hook, it outlives the release, so that a reinstallation
# does not initialize a lost database.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $installed }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "keyward.labels" (list . "database") | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "1"
{{- end }}
{{- end }}
