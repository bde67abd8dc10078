# Alerts for Prometheus, which must scrape keyward as job "keyward", with honor_labels: true.
# Each runbook annotation is the path of the alert's entry in the manual.
# The scope annotation of key stores and clusters comes from a separate query, so that alerts also fire without the info metrics.
groups:
  - name: keyward-failures
    rules:
      - alert: KeywardDown
        expr: up{job="keyward"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.instance }} is not responding.'
          runbook: docs/troubleshooting/alerts.md#keywarddown
      - alert: EventsNotWritten
        expr: increase(keyward_events_write_errors_total[5m]) > 0
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.instance }} cannot write audit events, so requests fail.'
          runbook: docs/troubleshooting/alerts.md#eventsnotwritten
      - alert: CallsFail
        expr: |
          sum by (instance) (rate(keyward_requests_total{code=~"KMSInternalException|DependencyTimeoutException|(CloudHsm)?InternalFailure(Exception)?"}[5m]))
            > 0.05 * sum by (instance) (rate(keyward_requests_total[5m]))
        for: 5m
        labels: {severity: page}
        annotations:
          summary: More than 5% of requests to {{ $labels.instance }} fail with an internal error.
          runbook: docs/troubleshooting/alerts.md#callsfail
      - alert: Overloaded
        # The second condition is the average number of requests that are in progress or queued.
        expr: |
          sum by (instance, reason) (increase(keyward_overload_throttled_total{reason!="client-left"}[5m])) > 0
            or sum by (instance) (rate(keyward_request_duration_seconds_sum[5m])) > 500
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} is queueing or throttling requests because it is overloaded or is receiving a burst of denied requests.'
          runbook: docs/troubleshooting/alerts.md#overloaded
      - alert: MetricsMissing
        expr: keyward_closed unless keyward_keys
        for: 5m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.instance }} cannot read its records, so the alerts about key stores, clusters, keys and backups cannot fire.'
          runbook: docs/troubleshooting/alerts.md#metricsmissing
      - alert: KeyStoreFailed
        expr: keyward_key_store_error == 1
        labels: {severity: page}
        annotations:
          summary: 'Custom key store {{ $labels.key_store }} could not connect: {{ $labels.code }}. Its keys cannot be used.'
          scope: &key-store-scope >-
            {{ with printf "keyward_key_store_scope_info{key_store=%q}" $labels.key_store | query }}{{ with first . -}}
            Account {{ .Labels.account }}, Region {{ .Labels.region }}{{ end }}{{ end }}
          runbook: docs/troubleshooting/alerts.md#keystorefailed
      - alert: KeyStoreDisconnected
        expr: keyward_key_store_state{state="DISCONNECTED"} == 1
        for: 10m
        labels: {severity: page}
        annotations:
          summary: Custom key store {{ $labels.key_store }} is disconnected. Its keys cannot be used.
          scope: *key-store-scope
          runbook: docs/troubleshooting/alerts.md#keystoredisconnected
      - alert: KeyStoreCutOff
        expr: keyward_key_store_reachable_hsms == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: Custom key store {{ $labels.key_store }} is CONNECTED, but KMS cannot use any of its HSMs. Its keys cannot be used.
          scope: *key-store-scope
          runbook: docs/troubleshooting/alerts.md#keystorecutoff
      - alert: NoHsm
        expr: keyward_cluster_zones == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: Cluster {{ $labels.cluster }} has no active HSM. Keys in its key store cannot be used.
          scope: &cluster-scope >-
            {{ with printf "keyward_cluster_scope_info{cluster=%q}" $labels.cluster | query }}{{ with first . -}}
            Account {{ .Labels.account }}, Region {{ .Labels.region }}{{ end }}{{ end }}
          runbook: docs/troubleshooting/alerts.md#nohsm
      - alert: HsmNotActive
        expr: keyward_cluster_hsms{state="DEGRADED"} > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: '{{ $value }} HSMs in {{ $labels.cluster }} are not active.'
          scope: *cluster-scope
          runbook: docs/troubleshooting/alerts.md#hsmnotactive

  - name: keyward-early-warnings
    rules:
      - alert: HsmsInOneZone
        expr: keyward_cluster_zones == 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: Cluster {{ $labels.cluster }} has active HSMs in only one Availability Zone. Keys cannot be created, and a single zone failure would cause an outage.
          scope: *cluster-scope
          runbook: docs/troubleshooting/alerts.md#hsmsinonezone
      - alert: SessionsExhausted
        expr: increase(keyward_key_store_refused_operations_total[5m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: Operations in custom key store {{ $labels.key_store }} failed, because all its sessions were busy.
          scope: *key-store-scope
          runbook: docs/troubleshooting/alerts.md#sessionsexhausted
      - alert: NoRecentBackup
        expr: keyward_cluster_backup_age_seconds > 26 * 3600
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: Cluster {{ $labels.cluster }} has not been backed up for more than a day.
          scope: *cluster-scope
          runbook: docs/troubleshooting/alerts.md#norecentbackup
      - alert: InstallationNotBackedUp
        expr: time() + keyward_clock_ahead_seconds - keyward_last_backup_timestamp_seconds > 2 * 86400
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} has not been backed up for {{ $value | humanizeDuration }}.'
          runbook: docs/troubleshooting/alerts.md#installationnotbackedup
      - alert: ContinuousBackupsBehind
        expr: |
          (
            keyward_backup_unsaved_age_seconds >= 15 * 60
            or (keyward_backup_unsaved_changes_age_seconds >= 15 * 60) >= 2 * keyward_continuous_backups_delay_seconds
          ) and keyward_continuous_backups_expected == 1
        labels: {severity: page}
        annotations:
          summary: Changes on {{ $labels.instance }} have been waiting for a backup for {{ $value | humanizeDuration }}. Run keyward doctor for the cause.
          runbook: docs/troubleshooting/alerts.md#continuousbackupsbehind
      - alert: NextStartWouldFail
        expr: keyward_next_start_unlocks == 0
        for: 3m
        labels: {severity: page}
        annotations:
          summary: 'Do not stop {{ $labels.instance }}: it could not unlock the root key after a restart. Run keyward doctor for the repair steps.'
          runbook: docs/troubleshooting/alerts.md#nextstartwouldfail
      - alert: LastBackupDoesNotOpen
        expr: keyward_last_backup_opens == 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: The last backup may not be restorable with any working seal on {{ $labels.instance }}. Create a new backup before you destroy any old seal.
          runbook: docs/troubleshooting/alerts.md#lastbackupdoesnotopen
      - alert: BackupFoundDamage
        expr: keyward_backup_found_damage == 1
        labels: {severity: ticket}
        annotations:
          summary: A backup of {{ $labels.instance }} found a corrupted key or record. Do not delete any backup files. Run keyward doctor for the repair steps.
          runbook: docs/troubleshooting/alerts.md#backupfounddamage
      - alert: KeyMaterialLost
        expr: max by (account) (keyward_lost_keys) > 0
        labels: {severity: ticket}
        annotations:
          summary: 'Account {{ $labels.account }} has lost the key material of {{ $value }} KMS keys. Run keyward doctor to list them.'
          runbook: docs/troubleshooting/alerts.md#keymateriallost
      - alert: RecordRefused
        expr: keyward_bad_records > 0
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.instance }} found database records that failed their integrity check because of corruption or tampering. Run keyward doctor to list them.'
          runbook: docs/troubleshooting/alerts.md#recordrefused
      - alert: SubnetNearlyFull
        expr: keyward_cluster_free_addresses < 2
        labels: {severity: ticket}
        annotations:
          summary: A subnet of {{ $labels.cluster }} has {{ $value }} free IP addresses. The key store may be unable to reconnect.
          scope: *cluster-scope
          runbook: docs/troubleshooting/alerts.md#subnetnearlyfull
      - alert: KmsuserNearLockOut
        expr: keyward_kmsuser_wrong_passwords >= 3
        labels: {severity: ticket}
        annotations:
          summary: kmsuser has had {{ $value }} consecutive failed logins in {{ $labels.cluster }}. The fifth failure locks the user.
          scope: *cluster-scope
          runbook: docs/troubleshooting/alerts.md#kmsusernearlockout
      - alert: HsmUserNearLockOut
        expr: keyward_hsm_user_wrong_passwords >= 3
        labels: {severity: ticket}
        annotations:
          summary: An HSM user has had {{ $value }} consecutive failed logins in {{ $labels.cluster }}. The fifth failure locks the user.
          scope: *cluster-scope
          runbook: docs/troubleshooting/alerts.md#hsmusernearlockout
      - alert: ConnectionsNearlyExhausted
        expr: keyward_connections > 0.8 * keyward_max_connections
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} has {{ $value }} open connections, more than 80% of its limit. At the limit, idle connections are closed.'
          runbook: docs/troubleshooting/alerts.md#connectionsnearlyexhausted
      - alert: ManyBadSignatures
        expr: |
          sum by (instance) (rate(keyward_requests_total{code=~"InvalidSignatureException|SignatureDoesNotMatch|UnrecognizedClientException|InvalidClientTokenId|AuthFailure"}[5m])) > 0.2
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} receives {{ $value | humanize }} requests per second with an unknown access key or a wrong signature.'
          runbook: docs/troubleshooting/alerts.md#manybadsignatures
      - alert: UnusableKeyRequested
        expr: increase(keyward_unusable_key_calls_total[5m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: 'Requests to {{ $labels.instance }} failed, because their key is pending deletion, or its key store or key material cannot be used.'
          scope: &account-scope '{{ with $labels.account }}Account {{ . }}{{ end }}'
          runbook: docs/troubleshooting/alerts.md#unusablekeyrequested
      - alert: EndingSoon
        # The kinds that are left out have alerts of their own. So has imported material, in its last week.
        expr: |
          keyward_ending_remaining_seconds{state="due", kind!~"key-deletion|client-secret|(cluster|endpoint|proxy)-certificate"}
            unless keyward_ending_remaining_seconds{kind="imported-material"} < 7 * 86400 - 600
        labels: {severity: ticket}
        annotations:
          summary: 'An item of type {{ $labels.kind }} expires in {{ $value | humanizeDuration }}. Run keyward doctor --all to identify it and see what to do.'
          scope: *account-scope
          runbook: docs/troubleshooting/alerts.md#endingsoon
      - alert: KeyDeletionScheduled
        expr: min by (account) (keyward_ending_remaining_seconds{kind="key-deletion"})
        labels: {severity: ticket}
        annotations:
          summary: A KMS key will be deleted in {{ $value | humanizeDuration }}. To identify it, run keyward doctor --all.
          scope: *account-scope
          runbook: docs/troubleshooting/alerts.md#keydeletionscheduled
      - alert: KeyMaterialExpires
        # Short-lived key material is reported only in the last quarter of its lifetime.
        expr: >-
          keyward_key_material_remaining_seconds < 7 * 86400
          unless ignoring (kind, state) keyward_ending_remaining_seconds{kind="imported-material", state="later"}
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The imported key material of a KMS key expires in {{ $value | humanizeDuration }}. The key cannot be used after that.
          scope: *account-scope
          runbook: docs/troubleshooting/alerts.md#keymaterialexpires
      - alert: KeyHeldBack
        expr: max by (key, account, region) (keyward_key_held_back) == 1
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: 'The clock may be wrong, so the deletion of KMS key {{ $labels.key }} in {{ $labels.region }}, or of its expired key material, is postponed. Run: keyward clock show'
          scope: *account-scope
          runbook: docs/troubleshooting/alerts.md#keyheldback
      - alert: ClockJumped
        expr: max(keyward_clock_gap_seconds) > 7 * 86400 or (max(keyward_clock_gap_seconds) > 86400 and count(keyward_key_held_back))
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'The clock has jumped forward by {{ $value | humanizeDuration }}. Within a day, keys, backups and events that are due by the new date will be deleted. Run: keyward clock show'
          runbook: docs/troubleshooting/alerts.md#clockjumped
      - alert: ClusterCertificateExpires
        # The certificate cannot be renewed, so the alert resolves a week after the expiry.
        expr: keyward_cluster_certificate_remaining_seconds < 90 * 86400 > -7 * 86400
        labels: {severity: ticket}
        annotations:
          summary: The cluster certificate of {{ $labels.cluster }}, or its trust anchor, expires in {{ $value | humanizeDuration }}.
          scope: *cluster-scope
          runbook: docs/troubleshooting/alerts.md#clustercertificateexpires
      - alert: EndpointCertificateExpires
        # Certificates by ACME may last only a day. They are renewed when a third of their lifetime is left.
        expr: >-
          keyward_endpoint_certificate_remaining_seconds < 14 * 86400
          unless keyward_endpoint_certificate_remaining_seconds > keyward_endpoint_certificate_lifetime_seconds / 4
        labels: {severity: ticket}
        annotations:
          summary: The API endpoint certificate expires in {{ $value | humanizeDuration }}.
          runbook: docs/troubleshooting/alerts.md#endpointcertificateexpires
      - alert: EndpointCertificateEndsSoon
        # The wait lets a new installation get its first certificate by ACME. A process that reports no lifetime may have a certificate for one day.
        expr: >-
          (keyward_endpoint_certificate_remaining_seconds < 2 * 86400
          and keyward_endpoint_certificate_remaining_seconds <= keyward_endpoint_certificate_lifetime_seconds / 6)
          or (keyward_endpoint_certificate_remaining_seconds < 6 * 3600 unless keyward_endpoint_certificate_lifetime_seconds)
        for: 2m
        labels: {severity: page}
        annotations:
          summary: The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}. All requests fail after that.
          runbook: docs/troubleshooting/alerts.md#endpointcertificateendssoon
      - alert: TrailNotDelivered
        expr: keyward_trail_delivery_age_seconds > 20 * 60
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} has not written audit log files for {{ $value | humanizeDuration }}.'
          runbook: docs/troubleshooting/alerts.md#trailnotdelivered
      - alert: AuditExportPaused
        # Behind a load balancer, the exporter's reports reach varying nodes.
        expr: max without (instance) (keyward_audit_export_paused) == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The audit log exporter is paused for lack of disk space, so your SIEM receives no events.
          runbook: docs/troubleshooting/alerts.md#auditexportpaused
      - alert: AuditExportGap
        expr: keyward_audit_export_gap == 1
        labels: {severity: ticket}
        annotations:
          summary: Audit events may have been removed from the database before they were exported.
          runbook: docs/troubleshooting/alerts.md#auditexportgap
      - alert: DiskNearlyFull
        expr: keyward_disk_free_bytes < 0.1 * keyward_disk_bytes
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The disk of {{ $labels.instance }} has {{ $value | humanize1024 }}B left. A full disk stops all requests on a single host, or the HSMs and audit log delivery on a node.
          runbook: docs/troubleshooting/alerts.md#disknearlyfull
      - alert: DiskFullSoon
        expr: keyward_disk_remaining_seconds < 8 * 86400
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The disk of {{ $labels.instance }} will be full in {{ $value | humanizeDuration }} at the current rate. A full disk stops all requests on a single host, or the HSMs and audit log delivery on a node.
          runbook: docs/troubleshooting/alerts.md#diskfullsoon

  - name: keyward-issuers # identity providers
    rules:
      - alert: IssuerUnreachable
        expr: keyward_issuer_up == 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} cannot fetch the signing keys of {{ $labels.issuer }} for the account {{ $labels.account }}. It uses cached keys for 12 hours, unless it restarts.'
          runbook: docs/troubleshooting/alerts.md#issuerunreachable
      - alert: SignInClientRejected
        expr: min(keyward_ending_remaining_seconds{kind="client-secret"})
        labels: {severity: page}
        annotations:
          summary: An identity provider rejects keyward's client secret, so nobody can sign in with it. Run keyward doctor to identify the provider.
          runbook: docs/troubleshooting/alerts.md#signinclientrejected
      - alert: IssuerKeysExpire
        expr: 0 < keyward_issuer_keys_remaining_seconds < 4 * 3600
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.instance }} will reject all tokens from {{ $labels.issuer }} in {{ $value | humanizeDuration }}, because it cannot fetch the signing keys.'
          runbook: docs/troubleshooting/alerts.md#issuerkeysexpire

  - name: keyward-external-key-stores # as KMS sees their proxies
    rules:
      - alert: ProxyUnhealthy
        # Only external key stores have a credential. KMS checks a proxy every minute.
        expr: |
          keyward_key_store_state{state="CONNECTED"} == 1 and on (instance, key_store) keyward_xks_credential_timestamp_seconds
            unless on (instance, key_store) keyward_xks_key_managers{state!="UNAVAILABLE"} > 0
        for: 3m
        labels: {severity: page}
        annotations:
          summary: External key store {{ $labels.key_store }} is CONNECTED, but its proxy fails the health checks of {{ $labels.instance }}. Its keys cannot be used.
          scope: *key-store-scope
          runbook: docs/troubleshooting/alerts.md#proxyunhealthy
      - alert: ExternalCallsFail
        # An invalid ciphertext is the caller's fault.
        expr: |
          sum by (key_store) (rate(keyward_xks_requests_total{call=~"Encrypt|Decrypt", exception!~"|InvalidCiphertextException"}[5m]))
            > 0.05 * sum by (key_store) (rate(keyward_xks_requests_total{call=~"Encrypt|Decrypt"}[5m]))
        for: 5m
        labels: {severity: page}
        annotations:
          summary: More than 5% of requests to the proxy of external key store {{ $labels.key_store }} fail.
          scope: *key-store-scope
          runbook: docs/troubleshooting/alerts.md#externalcallsfail
      - alert: ExternalKeyReplaced
        expr: max by (key_store) (keyward_xks_replaced_keys) > 0
        labels: {severity: page}
        annotations:
          summary: '{{ $value }} external keys of key store {{ $labels.key_store }} were replaced and cannot decrypt existing data. Run keyward doctor --all to list them.'
          scope: *key-store-scope
          runbook: docs/troubleshooting/alerts.md#externalkeyreplaced
      - alert: KeyManagerNotActive
        expr: max by (key_store, state) (keyward_xks_key_managers{state!="ACTIVE"}) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $value }} key managers of external key store {{ $labels.key_store }} are {{ $labels.state }}.'
          scope: *key-store-scope
          runbook: docs/troubleshooting/alerts.md#keymanagernotactive
      - alert: ProxyCertificateExpires
        # A certificate with a short lifetime is "later" even in its last ten days.
        expr: |
          min by (key_store) (keyward_xks_certificate_expiry_timestamp_seconds) - time() < 10 * 86400
            unless on () (keyward_ending_remaining_seconds{kind="proxy-certificate", state="later"} < 10 * 86400
              unless on (kind) keyward_ending_remaining_seconds{state="due"})
        labels: {severity: ticket}
        annotations:
          summary: The proxy certificate of external key store {{ $labels.key_store }} expires in {{ $value | humanizeDuration }}. Its keys cannot be used after that.
          scope: *key-store-scope
          runbook: docs/troubleshooting/alerts.md#proxycertificateexpires
      - alert: ProxyCertificateEndsSoon
        # The lifetime is unknown here. A certificate for one day has eight hours left when ACME clients renew it.
        expr: min by (key_store) (keyward_xks_certificate_expiry_timestamp_seconds) - time() < 6 * 3600
        labels: {severity: page}
        annotations:
          summary: The proxy certificate of external key store {{ $labels.key_store }} expires in {{ $value | humanizeDuration }}. Its keys cannot be used after that.
          scope: *key-store-scope
          runbook: docs/troubleshooting/alerts.md#proxycertificateendssoon

  - name: keyward-proxies # of keyward xks-proxy
    rules:
      - alert: ProxyHasNoHsm
        expr: sum by (instance) (keyward_xks_proxy_hsms{status!="UNAVAILABLE"}) == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: The proxy {{ $labels.instance }} cannot use any of its HSMs.
          runbook: docs/troubleshooting/alerts.md#proxyhasnohsm
      - alert: ProxyKeyReplaced
        expr: keyward_xks_proxy_replaced_keys > 0
        labels: {severity: page}
        annotations:
          summary: '{{ $value }} keys of the proxy {{ $labels.instance }} were replaced and cannot decrypt existing data. keyward xks-proxy list-keys marks them.'
          runbook: docs/troubleshooting/alerts.md#proxykeyreplaced
      - alert: ProxyDiskNearlyFull
        expr: keyward_xks_proxy_disk_free_bytes < 2 ^ 30
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The proxy {{ $labels.instance }} has {{ $value | humanize1024 }}B left for its audit log. All requests fail when the disk is full.
          runbook: docs/troubleshooting/alerts.md#proxydisknearlyfull

  - name: keyward-nodes # of keyward serve
    rules:
      - alert: NodeCutOff
        expr: keyward_cache_age_seconds > 0.9
        for: 1m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.instance }} cannot reach the database. Requests are failing, or will fail when its grace period ends.'
          runbook: docs/troubleshooting/alerts.md#nodecutoff
      - alert: EventsWaitInJournal
        expr: keyward_outage_journal_bytes > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} has {{ $value | humanize1024 }}B of audit events that are not yet in the database. Do not delete its outage directory.'
          runbook: docs/troubleshooting/alerts.md#eventswaitinjournal
      - alert: KeysLeftOut
        expr: keyward_outage_keys_left_out == 1 or keyward_outage_credentials_left_out == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} has too little memory to cache all keys and credentials, so some would not work during a database outage.'
          runbook: docs/troubleshooting/alerts.md#keysleftout
      - alert: MachineAway
        expr: max by (machine, id) (keyward_machine_ready) == 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: HSM host {{ $labels.machine }} cannot reach the database, so its HSMs are not used.
          runbook: docs/troubleshooting/alerts.md#machineaway
      - alert: WorkNotDone
        expr: sum by (lease) (keyward_lease_held) == 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: 'No node is running the background task "{{ $labels.lease }}".'
          runbook: docs/troubleshooting/alerts.md#worknotdone
      - alert: ClocksDiffer
        expr: keyward_clock_difference_seconds != 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: The clocks of {{ $labels.instance }} and of the database differ by {{ $value | humanizeDuration }}.
          runbook: docs/troubleshooting/alerts.md#clocksdiffer
      - alert: DatabaseLostChanges
        expr: max(keyward_database_losses) > 0
        labels: {severity: page}
        annotations:
          summary: The database has lost acknowledged changes, so revoked keys and credentials may work again. Run keyward admin lost-changes.
          runbook: docs/troubleshooting/alerts.md#databaselostchanges
      - alert: DatabaseRefusesLogins
        expr: keyward_database_login_refused == 1
        for: 2m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.instance }} cannot open new connections to the database, so requests will fail when the existing connections close. Run keyward doctor.'
          runbook: docs/troubleshooting/alerts.md#databaserefuseslogins
      - alert: DatabaseSettingUnsafe
        expr: max by (setting) (keyward_database_setting_unsafe) == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The database setting {{ $labels.setting }} puts data or availability at risk. See any node's log for the fix.
          runbook: docs/troubleshooting/alerts.md#databasesettingunsafe
