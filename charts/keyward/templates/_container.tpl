{{/* The parts of a container. Each template takes the map of keyward.pod. */}}

{{- define "keyward.args" -}}
{{- $seal := include "keyward.seal" .root | fromJson -}}
{{- if .node -}}
- serve
- --listen=0.0.0.0:4766
- --tls-cert=/etc/keyward-tls/tls.crt
- --tls-key=/etc/keyward-tls/tls.key
{{- if eq .component "hsms" }}
- --hsms=/var/lib/keyward/hsms
{{- end }}
{{- include "keyward.flags" (merge (deepCopy .root.Values.settings) $seal) }}
{{- else -}}
{{ toYaml .args }}
- --database-from-env
{{- include "keyward.flags" $seal }}
{{- end }}
{{- end }}

{{- define "keyward.container" -}}
{{- $values := .root.Values -}}
{{- $repository := required "set image.repository to where you have pushed the image" $values.image.repository -}}
{{- $job := eq .component "events" | ternary $values.events $values.backup -}}
image: {{ print $repository ":" ($values.image.tag | default .root.Chart.AppVersion) | toYaml }}
imagePullPolicy: {{ $values.image.pullPolicy }}
env: {{- include "keyward.env" . | nindent 2 }}
{{- with $values.envFrom }}
envFrom: {{ toJson . }}
{{- end }}
resources: {{- .node | ternary $values.resources $job.resources | toYaml | nindent 2 }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
volumeMounts:
  {{- with get (dict "api" "outage" "hsms" "hsms" "events" "position") .component }}
  - { name: {{ . }}, mountPath: /var/lib/keyward }
  {{- end }}
  {{- if .claim }}
  - { name: backups, mountPath: /backups }
  {{- end }}
  - { name: secret, mountPath: /etc/keyward, readOnly: true }
  - { name: tls, mountPath: /etc/keyward-tls, readOnly: true }
  {{- if .databaseCA.secret }}
  - { name: database-ca, mountPath: /etc/keyward-database, readOnly: true }
  {{- end }}
  - { name: tmp, mountPath: /tmp }
  - { name: tmp, mountPath: /var/tmp }
{{- end }}

{{/* A variable in the values replaces the chart's, because server-side apply rejects duplicates. */}}
{{- define "keyward.env" -}}
{{- $given := list -}}
{{- range .root.Values.env }}{{ $given = append $given .name }}{{ end -}}
{{- $env := list -}}
{{- range concat (include "keyward.ownEnv" . | fromYamlArray) (.env | default list) -}}
{{- if not (has .name $given) }}{{ $env = append $env . }}{{ end -}}
{{- end -}}
{{- concat $env (.root.Values.env | default list) | toYaml -}}
{{- end }}

{{- define "keyward.ownEnv" -}}
{{- $values := .root.Values -}}
- name: KEYWARD_DATABASE
  valueFrom:
    secretKeyRef: { name: {{ quote $values.secret }}, key: database }
- name: KEYWARD_POD
  value: |- {{- include "keyward.podConfig" . | nindent 4 }}
- { name: XDG_CONFIG_HOME, value: /tmp/config }
{{- if .databaseCA.secret }}
- { name: PGSSLMODE, value: verify-full }
- { name: PGSSLROOTCERT, value: /etc/keyward-database/ca.crt }
{{- end }}
{{- if .node }}
- { name: KEYWARD_ENDPOINT_DIR, value: /tmp/endpoint }
{{- /* A pod cannot tell a lost database from a new one. */}}
- { name: KEYWARD_NO_INIT, value: "true" }
{{- with $values.outageGrace }}
- { name: KEYWARD_OUTAGE_GRACE, value: {{ quote . }} }
- { name: KEYWARD_OUTAGE_DIR, value: /var/lib/keyward/outage }
{{- end }}
{{- end }}
{{- /* 0.9.0 did not record the ID in the database, so the backups get it from here. */}}
{{- if and $values.restore.id (hasPrefix "backup-" .component) }}
- { name: KEYWARD_RESTORE_REQUEST, value: {{ include "keyward.restoreRequest" .root | quote }} }
{{- end }}
{{- if eq .component "hsms" }}
- name: KEYWARD_HSM_ADDRESS
  valueFrom:
    fieldRef: { fieldPath: status.podIP }
{{- end }}
{{- end }}

{{/* Tells commands how to reach the installation. internal/command/target/pod.go reads it. */}}
{{- define "keyward.podConfig" -}}
{{- $values := .root.Values -}}
{{- $name := include "keyward.name" .root -}}
{{- $seal := dict -}}
{{- range $flag, $value := include "keyward.seal" .root | fromJson -}}
{{- $_ := set $seal (camelcase $flag | untitle) $value -}}
{{- end -}}

{{- $config := dict
  "name" $name
  "url" (include "keyward.url" .root)
  "address" (.node | ternary "127.0.0.1:4766" (printf "%s:%d" $name (int $values.service.port)))
  "certificate" (.node | ternary "/tmp/endpoint/node-served.crt" "/etc/keyward-tls/tls.crt")
  "useSeal" $values.exec.useSeal
  "seal" $seal
  "s3Config" (include "keyward.s3Config" .root)
  "hasJobs" (include "keyward.backups" .root | empty | not) -}}
{{- if or .claim (include "keyward.bucket" .root) -}}
{{- $_ := set $config "backups" (include "keyward.backups" .root) -}}
{{- end -}}
{{- toPrettyJson $config -}}
{{- end }}

{{- define "keyward.probes" -}}
ports:
  - { name: https, containerPort: 4766 }
readinessProbe:
  {{- if eq .component "hsms" }}
  # Rollouts and drains wait until this pod's HSMs have rejoined their clusters, and stay there.
  # Faults that all pods share do not count, because a rollout deletes unready pods at once.
  httpGet: { path: "/readyz/hsms?own", port: https, scheme: HTTPS }
  periodSeconds: 2
  successThreshold: 5
  {{- else }}
  httpGet: { path: /readyz, port: https, scheme: HTTPS }
  periodSeconds: 1
  {{- end }}
  # A busy node responds slowly. Removing it would overload the others.
  timeoutSeconds: 5
  failureThreshold: 3
# A restart does not help a node that has lost its database, so only one that hangs is restarted.
livenessProbe:
  httpGet: { path: /healthz, port: https, scheme: HTTPS }
  periodSeconds: 10
  timeoutSeconds: 10
  failureThreshold: 6
startupProbe:
  httpGet: { path: /healthz, port: https, scheme: HTTPS }
  periodSeconds: 2
  failureThreshold: {{ div .root.Values.startupSeconds 2 }}
{{- end }}
