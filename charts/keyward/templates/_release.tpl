{{/*
What the cluster says about the release. Each condition is "true" or empty. In a rendered chart, as
with Argo CD and "helm template", every lookup is empty.
*/}}

{{/* Helm itself applies the chart, and runs its hooks. Even an empty list of Jobs has a kind. */}}
{{- define "keyward.underHelm" -}}
{{- if or .Release.IsUpgrade (lookup "batch/v1" "Job" .Release.Namespace "") }}true{{ end -}}
{{- end }}

{{/* This is an installation, or the repetition of one that failed before it created the nodes. */}}
{{- define "keyward.isNew" -}}
{{- $name := include "keyward.name" . -}}
{{- if or .Release.IsInstall (not (lookup "apps/v1" "Deployment" .Release.Namespace $name)) }}true{{ end -}}
{{- end }}

{{/* The name of the ConfigMap that records that Helm has seen an installation in the database. */}}
{{- define "keyward.installedReceipt" -}}
{{- include "keyward.name" . }}-installed
{{- end }}

{{- define "keyward.wasInstalled" -}}
{{- if lookup "v1" "ConfigMap" .Release.Namespace (include "keyward.installedReceipt" .) }}true{{ end -}}
{{- end }}

{{/*
The Job may initialize an empty database, provided that the backup destination is empty too. Helm
knows of an earlier installation from its nodes or its receipt. A rendered chart has only the
backups as evidence, so without them it never initializes.
*/}}
{{- define "keyward.mayInitialize" -}}
{{- $nodes := lookup "apps/v1" "Deployment" .Release.Namespace (include "keyward.name" .) -}}
{{- $known := or $nodes (include "keyward.wasInstalled" .) (eq (toString .Values.initialize) "never") -}}
{{- $canTell := or (include "keyward.underHelm" .) (include "keyward.backups" .) -}}
{{- if and $canTell (not $known) }}true{{ end -}}
{{- end }}

{{/*
Metadata of the workloads that stop an old pod before a new one works. A rendered chart has no hook,
so Argo CD applies them only after the API nodes have rolled out. A restore needs all pods at once.
*/}}
{{- define "keyward.afterNodes" -}}
{{- if not (or .Values.restore.id (include "keyward.underHelm" .)) }}
  annotations: { argocd.argoproj.io/sync-wave: "1" }
{{- end }}
{{- end }}

{{/*
Helm repeats the first backup until it has succeeded. A rendered chart has none, because it would
be part of every sync, and each full backup displaces a nightly one.
*/}}
{{- define "keyward.needsFirstBackup" -}}
{{- if and (not .Values.restore.id) (include "keyward.underHelm" .) -}}
{{- $nightly := lookup "batch/v1" "CronJob" .Release.Namespace (include "keyward.app" (list . "backup-nightly")) -}}
{{- $job := lookup "batch/v1" "Job" .Release.Namespace (include "keyward.app" (list . "backup-first")) -}}
{{- $required := dig "metadata" "annotations" "keyward/first-backup" "" $nightly -}}
{{- $succeeded := dig "status" "succeeded" 0 $job -}}
{{- if or (include "keyward.isNew" .) (and $required (not $succeeded)) }}true{{ end -}}
{{- end -}}
{{- end }}

{{/* The number of HSM pods. If the values omit it, the release keeps those that it has. */}}
{{- define "keyward.hsmReplicas" -}}
{{- if kindIs "invalid" .Values.hsms.replicas -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "keyward.app" (list . "hsms")) -}}
{{- $owner := dig "metadata" "annotations" "meta.helm.sh/release-name" "" $running -}}
{{- eq $owner .Release.Name | ternary (dig "spec" "replicas" 0 $running) 0 -}}
{{- else -}}
{{- int .Values.hsms.replicas -}}
{{- end -}}
{{- end }}
