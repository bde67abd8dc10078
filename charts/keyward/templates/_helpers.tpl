{{/* The prefix of all resources. It leaves room for the name of the CronJob. */}}
{{- define "keyward.name" -}}
{{- $name := contains "keyward" .Release.Name | ternary .Release.Name (print .Release.Name "-keyward") -}}
{{- .Values.fullnameOverride | default $name | trunc 36 | trimSuffix "-" -}}
{{- end }}

{{/* The name of a component: (list $ COMPONENT). The nodes behind the Service are "api". */}}
{{- define "keyward.app" -}}
{{- include "keyward.name" (first .) }}{{ if ne (last .) "api" }}-{{ last . }}{{ end -}}
{{- end }}

{{/* (list $ COMPONENT). Selectors use only "app", because they can never change. */}}
{{- define "keyward.labels" -}}
{{- $root := first . -}}
{{- $own := dict
  "app" (include "keyward.app" .)
  "app.kubernetes.io/name" "keyward"
  "app.kubernetes.io/instance" $root.Release.Name
  "app.kubernetes.io/component" (last .)
  "app.kubernetes.io/version" $root.Chart.AppVersion
  "app.kubernetes.io/managed-by" $root.Release.Service
  "helm.sh/chart" (print "keyward-" $root.Chart.Version | replace "+" "_") -}}
{{- merge $own $root.Values.commonLabels | toYaml -}}
{{- end }}

{{/* (list $ COMPONENT), or (list $ SUFFIX COMPONENT) to add to the name. */}}
{{- define "keyward.metadata" -}}
name: {{ include "keyward.app" . }}{{ if eq (len .) 3 }}{{ index . 1 }}{{ end }}
namespace: {{ quote (first .).Release.Namespace }}
labels: {{- include "keyward.labels" . | nindent 2 }}
{{- end }}

{{/* (list $ COMPONENT) */}}
{{- define "keyward.disruptionBudget" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "keyward.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: {{ include "keyward.app" . }} }
{{- end }}

{{/*
A volume claim template: (list $ NAME SIZE). It has no labels, because it can never change. Argo CD
reports a difference unless it has the fields that the API server adds.
*/}}
{{- define "keyward.claim" -}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata: { name: {{ index . 1 }} }
  spec:
    volumeMode: Filesystem
    accessModes: [ReadWriteOnce]
    {{- with (first .).Values.storageClass }}
    storageClassName: {{ quote . }}
    {{- end }}
    resources:
      requests: { storage: {{ last . | quote }} }
{{- end }}

{{- define "keyward.url" -}}
{{- $service := printf "https://%s:%d" (include "keyward.name" .) (int .Values.service.port) -}}
{{- .Values.url | default (trimSuffix ":443" $service) | trimSuffix "/" -}}
{{- end }}

{{- define "keyward.bucket" -}}
{{- if ne .Values.backup.bucket "none" }}{{ .Values.backup.bucket }}{{ end -}}
{{- end }}

{{/* The destination of the backups, or nothing. */}}
{{- define "keyward.backups" -}}
{{- if .Values.backup.claim }}/backups{{ else }}{{ include "keyward.bucket" . }}{{ end -}}
{{- end }}

{{- define "keyward.restoreID" -}}
{{- $id := .Values.restore.id -}}
{{- kindIs "string" $id | ternary $id (toJson $id) -}}
{{- end }}

{{/* Identifies restore.id in the database and in backups. */}}
{{- define "keyward.restoreRequest" -}}
{{- include "keyward.restoreID" . | sha256sum | trunc 12 -}}
{{- end }}

{{- define "keyward.s3Config" -}}
/etc/keyward/{{ .Values.backup.s3Config }}
{{- end }}

{{/* The settings that specify the seal, in JSON. */}}
{{- define "keyward.seal" -}}
{{- $chosen := pick .Values.settings "seal" "seal-key" "seal-passphrase-file" -}}
{{- $chosen | default (dict "seal-key" "/etc/keyward/seal.key") | toJson -}}
{{- end }}

{{/* Turns a map of settings into list items. toJson keeps large numbers from becoming 1e+06. */}}
{{- define "keyward.flags" -}}
{{- range $name, $setting := . -}}
{{- $isMap := kindIs "map" $setting -}}
{{- range $key, $value := or $isMap (kindIs "slice" $setting) | ternary $setting (list $setting) -}}
{{- $text := kindIs "string" $value | ternary $value (toJson $value) -}}
{{- if not (kindIs "invalid" $value) }}
- {{ printf "--%s=%s%s" $name ($isMap | ternary (print $key "=") "") $text | toJson }}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}
