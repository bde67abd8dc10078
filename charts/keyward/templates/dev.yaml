{{- /*
Nodes with --dev do not start on a real installation. This hook fails before Helm replaces a pod.
It runs after the database's Job, which may have restored one.
*/ -}}
{{- if and .Values.settings.dev (include "keyward.underHelm" .) -}}
{{- $args := list "serve" "--check" (print "--dev=" .Values.settings.dev) -}}
apiVersion: batch/v1
kind: Job
metadata: {{- include "keyward.metadata" (list . "-dev" "database") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "2"
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  {{- $pod := dict "root" . "component" "database" "restart" "Never" "args" $args }}
  template: {{- include "keyward.pod" $pod | nindent 4 }}
{{- end }}
