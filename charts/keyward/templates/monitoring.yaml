{{- $monitoring := .Values.monitoring -}}
{{- $labels := merge (include "keyward.labels" (list . "monitoring") | fromYaml) $monitoring.labels -}}

{{- if $monitoring.serviceMonitor -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "keyward.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  jobLabel: app.kubernetes.io/name # the alerts and the dashboard expect the job "keyward"
  selector:
    matchLabels: { app: {{ include "keyward.app" (list . "nodes") }} }
  endpoints:
    - port: https
      scheme: https
      honorLabels: true # keyward has its own labels, such as "service" and "region"
      tlsConfig:
        {{- with $monitoring.tlsConfig }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        serverName: {{ (include "keyward.url" . | urlParse).hostname | quote }}
        ca:
          secret: { name: {{ quote .Values.tlsSecret }}, key: tls.crt }
        {{- end }}
{{- end }}

{{- if $monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "keyward.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- toYaml $labels | nindent 4 }}
spec: {{- .Files.Get "alerts.yml" | nindent 2 }}
{{- end }}
