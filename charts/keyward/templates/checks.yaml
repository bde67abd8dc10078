{{- /* Checks that the schema cannot make, or cannot explain. */ -}}

{{- if and .Values.backup.bucket .Values.backup.claim -}}
{{- fail "set either backup.bucket or backup.claim, but not both" -}}
{{- end -}}

{{- if not (or .Values.backup.bucket .Values.backup.claim) -}}
{{- fail (print "without backups, losing the database loses every key: set backup.bucket=s3://BUCKET/PREFIX "
  "or backup.claim, or accept the risk with backup.bucket=none") -}}
{{- end -}}

{{- if and .Values.restore.from (not .Values.restore.id) -}}
{{- fail "restore.from also requires restore.id: set it to any new text, or remove both" -}}
{{- end -}}

{{- $own := list "database" "listen" "tls-cert" "tls-key" "hsms" "hsm-address" "endpoint-dir" "no-init" "outage-grace" -}}
{{- range $own -}}
{{- if hasKey $.Values.settings . -}}
{{- fail (printf "remove settings.%s: the chart derives it from its other values and the Secrets" .) -}}
{{- end -}}
{{- end -}}

{{- $secrets := list "KEYWARD_DATABASE" "KEYWARD_SEAL_PASSPHRASE" "PGPASSWORD" "AWS_SECRET_ACCESS_KEY" "CLOUDHSM_PIN" -}}
{{- range .Values.env -}}
{{- if and (has .name $secrets) .value -}}
{{- fail (printf "Helm would store the value of %s: use valueFrom.secretKeyRef instead" .name) -}}
{{- end -}}
{{- end -}}

{{- /*
Kubernetes replaces the pods from the highest number down, and waits only for those that it has
replaced. If a pod with a lower number is broken, it could therefore stop the last working HSM.
*/ -}}
{{- if .Values.hsms.checkBeforeUpgrade -}}
{{- $broken := "" -}}
{{- range until (include "keyward.hsmReplicas" . | int) -}}
{{- $name := printf "%s-%d" (include "keyward.app" (list $ "hsms")) . -}}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace $name -}}
{{- $ready := false -}}
{{- range dig "status" "conditions" list $pod -}}
{{- $ready = or $ready (and (eq .type "Ready") (eq .status "True")) -}}
{{- end -}}

{{- if or (not $ready) (dig "metadata" "deletionTimestamp" "" $pod) -}}
{{- $broken = $name -}}
{{- else if $broken -}}
{{- fail (print $broken " is not ready, so restarting " $name " could stop the last working HSM. "
  "Repair it first, or set hsms.checkBeforeUpgrade=false for this upgrade and back to true afterwards") -}}
{{- end -}}
{{- end -}}
{{- end -}}
