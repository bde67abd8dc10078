# Alerts for Prometheus, which must scrape keyward as job "keyward".
# Each runbook annotation is the path of the alert's entry in the manual.
groups:
  - name: keyward-failures
    rules:
      - alert: KeywardDown
        expr: up{job="keyward"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.instance }} does not answer.'
          runbook: docs/troubleshooting/alerts.md#keywarddown
      - alert: EventsNotWritten
        expr: increase(keyward_events_write_errors_total[5m]) > 0
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.instance }} cannot write audit events, so it refuses calls.'
          runbook: docs/troubleshooting/alerts.md#eventsnotwritten
      - alert: CallsFail
        expr: |
          sum by (instance) (rate(keyward_requests_total{code=~"KMSInternalException|DependencyTimeoutException|(CloudHsm)?InternalFailure(Exception)?"}[5m]))
            > 0.05 * sum by (instance) (rate(keyward_requests_total[5m]))
        for: 5m
        labels: {severity: page}
        annotations:
          summary: More than 5 % of the calls to {{ $labels.instance }} end with an internal error.
          runbook: docs/troubleshooting/alerts.md#callsfail
      - alert: Overloaded
        expr: sum by (instance, reason) (increase(keyward_overload_throttled_total{reason!="client-left"}[5m])) > 0
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} throttles calls, because it gets more than it can serve, or a flood of refused calls.'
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
          runbook: docs/troubleshooting/alerts.md#keystorefailed
      - alert: KeyStoreDisconnected
        expr: keyward_key_store_state{state="DISCONNECTED"} == 1
        for: 10m
        labels: {severity: page}
        annotations:
          summary: Custom key store {{ $labels.key_store }} is disconnected. Its keys cannot be used.
          runbook: docs/troubleshooting/alerts.md#keystoredisconnected
      - alert: KeyStoreCutOff
        expr: keyward_key_store_reachable_hsms == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: Custom key store {{ $labels.key_store }} is CONNECTED, but KMS can use none of its HSMs. Its keys cannot be used.
          runbook: docs/troubleshooting/alerts.md#keystorecutoff
      - alert: NoHsm
        expr: keyward_cluster_zones == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: Cluster {{ $labels.cluster }} has no active HSM. Keys in its key store cannot be used.
          runbook: docs/troubleshooting/alerts.md#nohsm
      - alert: HsmNotActive
        expr: keyward_cluster_hsms{state="DEGRADED"} > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: '{{ $value }} HSMs of {{ $labels.cluster }} do not work.'
          runbook: docs/troubleshooting/alerts.md#hsmnotactive

  - name: keyward-early-warnings
    rules:
      - alert: HsmsInOneZone
        expr: keyward_cluster_zones == 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: Cluster {{ $labels.cluster }} has active HSMs in only one Availability Zone. Keys cannot be created, and one failure is enough.
          runbook: docs/troubleshooting/alerts.md#hsmsinonezone
      - alert: SessionsExhausted
        expr: increase(keyward_key_store_refused_operations_total[5m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: Operations in custom key store {{ $labels.key_store }} failed, because all its sessions were busy.
          runbook: docs/troubleshooting/alerts.md#sessionsexhausted
      - alert: NoRecentBackup
        expr: keyward_cluster_backup_age_seconds > 26 * 3600
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: Cluster {{ $labels.cluster }} has not been backed up for more than a day.
          runbook: docs/troubleshooting/alerts.md#norecentbackup
      - alert: InstallationNotBackedUp
        expr: time() + keyward_clock_ahead_seconds - keyward_last_backup_timestamp_seconds > 2 * 86400
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} has not been backed up for {{ $value | humanizeDuration }}.'
          runbook: docs/troubleshooting/alerts.md#installationnotbackedup
      - alert: NextStartWouldFail
        expr: keyward_next_start_unlocks == 0
        for: 3m
        labels: {severity: page}
        annotations:
          summary: 'Do not stop {{ $labels.instance }}: its next start would not unlock the root key. keyward doctor prints the repair.'
          runbook: docs/troubleshooting/alerts.md#nextstartwouldfail
      - alert: LastBackupDoesNotOpen
        expr: keyward_last_backup_opens == 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: No seal that works on {{ $labels.instance }} is known to open the last backup. Make a new backup, and destroy no old seal before.
          runbook: docs/troubleshooting/alerts.md#lastbackupdoesnotopen
      - alert: BackupFoundDamage
        expr: keyward_backup_found_damage == 1
        labels: {severity: ticket}
        annotations:
          summary: A backup of {{ $labels.instance }} has found a damaged key or record. Remove no backup file. keyward doctor prints the repair.
          runbook: docs/troubleshooting/alerts.md#backupfounddamage
      - alert: RecordRefused
        expr: keyward_bad_records > 0
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.instance }} refuses records that are damaged, or that another program has written. keyward doctor names them.'
          runbook: docs/troubleshooting/alerts.md#recordrefused
      - alert: SubnetNearlyFull
        expr: keyward_cluster_free_addresses < 2
        labels: {severity: ticket}
        annotations:
          summary: A subnet of {{ $labels.cluster }} has {{ $value }} free addresses. The key store may be unable to connect again.
          runbook: docs/troubleshooting/alerts.md#subnetnearlyfull
      - alert: KmsuserNearLockOut
        expr: keyward_kmsuser_wrong_passwords >= 3
        labels: {severity: ticket}
        annotations:
          summary: Somebody tried {{ $value }} wrong passwords of kmsuser in {{ $labels.cluster }}. The fifth locks the user.
          runbook: docs/troubleshooting/alerts.md#kmsusernearlockout
      - alert: HsmUserNearLockOut
        expr: keyward_hsm_user_wrong_passwords >= 3
        labels: {severity: ticket}
        annotations:
          summary: Somebody tried {{ $value }} wrong passwords of an HSM user in {{ $labels.cluster }}. The fifth locks the user.
          runbook: docs/troubleshooting/alerts.md#hsmusernearlockout
      - alert: ConnectionsNearlyExhausted
        expr: keyward_connections > 0.8 * keyward_max_connections
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} has {{ $value }} open connections, more than 80 % of its limit. Clients will lose idle ones.'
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
          summary: 'Calls to {{ $labels.instance }} failed, because their key is pending deletion, or its key store or material cannot be used.'
          runbook: docs/troubleshooting/alerts.md#unusablekeyrequested
      - alert: EndingSoon
        # The kinds that are left out have alerts of their own. So has imported material, in its last week.
        expr: |
          keyward_ending_remaining_seconds{state="due", kind!~"key-deletion|client-secret|(cluster|endpoint|proxy)-certificate"}
            unless keyward_ending_remaining_seconds{kind="imported-material"} < 7 * 86400 - 600
        labels: {severity: ticket}
        annotations:
          summary: 'Something of the kind {{ $labels.kind }} ends in {{ $value | humanizeDuration }}. keyward doctor names it, and says how to avoid the failure.'
          runbook: docs/troubleshooting/alerts.md#endingsoon
      - alert: KeyDeletionScheduled
        expr: min(keyward_ending_remaining_seconds{kind="key-deletion"})
        labels: {severity: ticket}
        annotations:
          summary: A KMS key will be deleted in {{ $value | humanizeDuration }}. keyward doctor names it in its account and Region.
          runbook: docs/troubleshooting/alerts.md#keydeletionscheduled
      - alert: KeyMaterialExpires
        # Short-lived key material is reported only in the last quarter of its lifetime.
        expr: >-
          keyward_key_material_remaining_seconds < 7 * 86400
          unless ignoring (kind, state) keyward_ending_remaining_seconds{kind="imported-material", state="later"}
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The imported material of a KMS key expires in {{ $value | humanizeDuration }}. The key cannot be used after that.
          runbook: docs/troubleshooting/alerts.md#keymaterialexpires
      - alert: KeyHeldBack
        expr: max by (key, region) (keyward_key_held_back) == 1
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: 'The clock may be wrong, so the KMS key {{ $labels.key }} in {{ $labels.region }}, or its expired material, is not destroyed yet. Run: keyward clock show'
          runbook: docs/troubleshooting/alerts.md#keyheldback
      - alert: ClockJumped
        expr: max(keyward_clock_gap_seconds) > 7 * 86400 or (max(keyward_clock_gap_seconds) > 86400 and count(keyward_key_held_back))
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'The clock has skipped {{ $value | humanizeDuration }}. Within a day, keys, backups and events are destroyed by the new date. Run: keyward clock show'
          runbook: docs/troubleshooting/alerts.md#clockjumped
      - alert: ClusterCertificateExpires
        # The certificate cannot be renewed, so the alert resolves a week after the expiry.
        expr: keyward_cluster_certificate_remaining_seconds < 90 * 86400 > -7 * 86400
        labels: {severity: ticket}
        annotations:
          summary: The cluster certificate of {{ $labels.cluster }}, or its trust anchor, expires in {{ $value | humanizeDuration }}.
          runbook: docs/troubleshooting/alerts.md#clustercertificateexpires
      - alert: EndpointCertificateExpires
        # Certificates by ACME may last only a day. They are renewed when a third of their lifetime is left.
        expr: >-
          keyward_endpoint_certificate_remaining_seconds < 14 * 86400
          unless keyward_endpoint_certificate_remaining_seconds > keyward_endpoint_certificate_lifetime_seconds / 4
        labels: {severity: ticket}
        annotations:
          summary: The certificate of the API expires in {{ $value | humanizeDuration }}.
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
          summary: The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}. All calls fail after that.
          runbook: docs/troubleshooting/alerts.md#endpointcertificateendssoon
      - alert: TrailNotDelivered
        expr: keyward_trail_delivery_age_seconds > 20 * 60
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} has not written files of the audit trail for {{ $value | humanizeDuration }}.'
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
          summary: The disk of {{ $labels.instance }} has {{ $value | humanize1024 }}B left. Without space, all calls fail, or a node's HSMs and trail do.
          runbook: docs/troubleshooting/alerts.md#disknearlyfull
      - alert: DiskFullSoon
        expr: keyward_disk_remaining_seconds < 8 * 86400
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The disk of {{ $labels.instance }} will be full in {{ $value | humanizeDuration }} if it goes on filling. Without space, all calls fail, or a node's HSMs and trail do.
          runbook: docs/troubleshooting/alerts.md#diskfullsoon

  - name: keyward-issuers # identity providers
    rules:
      - alert: IssuerUnreachable
        expr: keyward_issuer_up == 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} cannot fetch the keys of {{ $labels.issuer }} for the account {{ $labels.account }}. It keeps earlier ones for 12 hours, unless it restarts.'
          runbook: docs/troubleshooting/alerts.md#issuerunreachable
      - alert: SignInClientRejected
        expr: min(keyward_ending_remaining_seconds{kind="client-secret"})
        labels: {severity: page}
        annotations:
          summary: An identity provider rejects keyward's client secret, so nobody can sign in with it. keyward doctor names the provider.
          runbook: docs/troubleshooting/alerts.md#signinclientrejected
      - alert: IssuerKeysExpire
        expr: 0 < keyward_issuer_keys_remaining_seconds < 4 * 3600
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.instance }} will refuse all tokens of {{ $labels.issuer }} in {{ $value | humanizeDuration }}, because it cannot fetch the keys.'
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
          runbook: docs/troubleshooting/alerts.md#proxyunhealthy
      - alert: ExternalCallsFail
        # An invalid ciphertext is the caller's fault.
        expr: |
          sum by (key_store) (rate(keyward_xks_requests_total{call=~"Encrypt|Decrypt", exception!~"|InvalidCiphertextException"}[5m]))
            > 0.05 * sum by (key_store) (rate(keyward_xks_requests_total{call=~"Encrypt|Decrypt"}[5m]))
        for: 5m
        labels: {severity: page}
        annotations:
          summary: More than 5 % of the calls to the proxy of external key store {{ $labels.key_store }} fail.
          runbook: docs/troubleshooting/alerts.md#externalcallsfail
      - alert: ExternalKeyReplaced
        expr: max by (key_store) (keyward_xks_replaced_keys) > 0
        labels: {severity: page}
        annotations:
          summary: '{{ $value }} external keys of key store {{ $labels.key_store }} were replaced, and do not decrypt existing data. keyward doctor names them.'
          runbook: docs/troubleshooting/alerts.md#externalkeyreplaced
      - alert: KeyManagerNotActive
        expr: max by (key_store, state) (keyward_xks_key_managers{state!="ACTIVE"}) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $value }} key managers of external key store {{ $labels.key_store }} are {{ $labels.state }}.'
          runbook: docs/troubleshooting/alerts.md#keymanagernotactive
      - alert: ProxyCertificateExpires
        # A certificate with a short lifetime is "later" even in its last ten days.
        expr: |
          min by (key_store) (keyward_xks_certificate_expiry_timestamp_seconds) - time() < 10 * 86400
            unless on () (keyward_ending_remaining_seconds{kind="proxy-certificate", state="later"} < 10 * 86400
              unless on (kind) keyward_ending_remaining_seconds{state="due"})
        labels: {severity: ticket}
        annotations:
          summary: The certificate of the proxy of external key store {{ $labels.key_store }} expires in {{ $value | humanizeDuration }}. Its keys cannot be used after that.
          runbook: docs/troubleshooting/alerts.md#proxycertificateexpires
      - alert: ProxyCertificateEndsSoon
        # The lifetime is unknown here. A certificate for one day has eight hours left when ACME clients renew it.
        expr: min by (key_store) (keyward_xks_certificate_expiry_timestamp_seconds) - time() < 6 * 3600
        labels: {severity: page}
        annotations:
          summary: The certificate of the proxy of external key store {{ $labels.key_store }} expires in {{ $value | humanizeDuration }}. Its keys cannot be used after that.
          runbook: docs/troubleshooting/alerts.md#proxycertificateendssoon

  - name: keyward-proxies # of keyward xks-proxy
    rules:
      - alert: ProxyHasNoHsm
        expr: sum by (instance) (keyward_xks_proxy_hsms{status!="UNAVAILABLE"}) == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: The proxy {{ $labels.instance }} can use none of its HSMs.
          runbook: docs/troubleshooting/alerts.md#proxyhasnohsm
      - alert: ProxyKeyReplaced
        expr: keyward_xks_proxy_replaced_keys > 0
        labels: {severity: page}
        annotations:
          summary: '{{ $value }} keys of the proxy {{ $labels.instance }} were replaced, and do not decrypt existing data. keyward xks-proxy list-keys marks them.'
          runbook: docs/troubleshooting/alerts.md#proxykeyreplaced
      - alert: ProxyDiskNearlyFull
        expr: keyward_xks_proxy_disk_free_bytes < 2 ^ 30
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The proxy {{ $labels.instance }} has {{ $value | humanize1024 }}B left for audit lines. Without space, all calls fail.
          runbook: docs/troubleshooting/alerts.md#proxydisknearlyfull

  - name: keyward-nodes # of keyward serve
    rules:
      - alert: NodeCutOff
        expr: keyward_cache_age_seconds > 0.9
        for: 1m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.instance }} does not reach the database, so it refuses calls, or will when its grace ends.'
          runbook: docs/troubleshooting/alerts.md#nodecutoff
      - alert: EventsWaitInJournal
        expr: keyward_outage_journal_bytes > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} has {{ $value | humanize1024 }}B of audit events that the database lacks. Keep its outage directory.'
          runbook: docs/troubleshooting/alerts.md#eventswaitinjournal
      - alert: KeysLeftOut
        expr: keyward_outage_keys_left_out == 1 or keyward_outage_credentials_left_out == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} has too little memory for all keys and credentials, so some would not work during an outage of the database.'
          runbook: docs/troubleshooting/alerts.md#keysleftout
      - alert: MachineAway
        expr: max by (machine, id) (keyward_machine_ready) == 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The machine {{ $labels.machine }} does not reach the database, so its HSMs are not used.
          runbook: docs/troubleshooting/alerts.md#machineaway
      - alert: WorkNotDone
        expr: sum by (lease) (keyward_lease_held) == 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: 'No node does the background work "{{ $labels.lease }}".'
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
          summary: '{{ $labels.instance }} cannot open new connections to the database, so calls will fail when the open ones end. Run keyward doctor.'
          runbook: docs/troubleshooting/alerts.md#databaserefuseslogins
      - alert: DatabaseSettingUnsafe
        expr: max by (setting) (keyward_database_setting_unsafe) == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The setting {{ $labels.setting }} of the database endangers data or calls. The log of each node has the repair.
          runbook: docs/troubleshooting/alerts.md#databasesettingunsafe
