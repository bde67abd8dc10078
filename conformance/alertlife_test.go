package conformance

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"
)

// lives has the states of each alert while metrics change. Metrics have a value for each minute, in the notation of `promtool test
// rules`: 1x3 is 1 1 1 1, 0+2x2 is 0 2 4, and _ is a scrape without the metric.
var lives = []struct{ alert, states, metrics string }{
	{"KeywardDown", "pending 2m, firing 3m, ended 5m", `up{job="keyward"} 1x1 0x2 1x1`},
	{"EventsNotWritten", "firing 2m, ended 6m", `keyward_events_write_errors_total 0x1 1x9`},
	{"CallsFail", "pending 3m, firing 8m, ended 11m", `
		keyward_requests_total{instance="a", code=""} 0+50x20
		keyward_requests_total{instance="a", code="KMSInternalException"} 0x2 10 10 20 20 30 30x10
		keyward_requests_total{instance="a", code="InternalFailure"} 0x3 10 10 20 20 30x10`},
	{"Overloaded", "firing 2m, ended 6m", `keyward_overload_throttled_total{instance="a", reason="queue"} 0x1 5x9`},
	{"Overloaded", "firing 2m, ended 6m", `keyward_request_duration_seconds_sum{instance="a"} 0x1 300000x9`},
	{"MetricsMissing", "pending 1m, firing 6m, ended 7m", `
		keyward_closed 0x7
		keyward_keys 3 _x6 3`},
	{"KeyStoreFailed", "firing 1m, ended 4m", `
		keyward_key_store_error{key_store="a", code="INVALID_CREDENTIALS"} _ 1 _ _ _
		keyward_key_store_error{key_store="a", code="USER_LOCKED_OUT"} _ _ 1 1 _`},
	{"KeyStoreDisconnected", "pending 1m, firing 11m, ended 12m", `keyward_key_store_state{key_store="a", state="DISCONNECTED"} 0 1x10 0`},
	{"KeyStoreCutOff", "pending 1m, firing 2m, ended 4m", `keyward_key_store_reachable_hsms{key_store="a"} 2 0x2 1`},
	{"NoHsm", "pending 1m, firing 3m, ended 4m", `keyward_cluster_zones{cluster="a"} 2 0x2 1`},
	{"HsmNotActive", "pending 1m, firing 3m, ended 5m", `keyward_cluster_hsms{cluster="a", state="DEGRADED"} 0 1 2 2 1 0`},
	{"HsmsInOneZone", "pending 1m, ended 11m, pending 12m, firing 27m, ended 28m", `keyward_cluster_zones{cluster="a"} 2 1x9 2 1x15 2`},
	{"SessionsExhausted", "firing 2m, ended 6m", `keyward_key_store_refused_operations_total{key_store="a"} 0x1 5x9`},
	{"NoRecentBackup", "pending 1m, firing 16m, ended 17m", `keyward_cluster_backup_age_seconds{cluster="a"} 93600+60x16 0`},
	{"InstallationNotBackedUp", "pending 1m, firing 16m, ended 18m", `
		keyward_clock_ahead_seconds 86400x20
		keyward_last_backup_timestamp_seconds -86400x17 0x3`},
	{"ContinuousBackupsBehind", "firing 2m, ended 4m", `
		keyward_backup_unsaved_age_seconds 780+60x3 0 3600x2
		keyward_continuous_backups_expected 1x4 0x2`},
	{"ContinuousBackupsBehind", "firing 1m, ended 2m, firing 4m, ended 5m", `
		keyward_backup_unsaved_age_seconds 0x5
		keyward_backup_unsaved_changes_age_seconds 840 900 0 1140 1200 0
		keyward_continuous_backups_delay_seconds 0x1 600x3
		keyward_continuous_backups_expected 1x5`},
	{"NextStartWouldFail", "pending 1m, ended 3m, pending 4m, firing 7m, ended 8m", `keyward_next_start_unlocks 1 0 0 1 0x3 1`},
	{"LastBackupDoesNotOpen", "pending 1m, firing 16m, ended 17m", `keyward_last_backup_opens 1 0x15 1`},
	{"BackupFoundDamage", "firing 1m, ended 3m", `keyward_backup_found_damage 0 1 1 0`},
	{"KeyMaterialLost", "firing 1m, ended 3m", `keyward_lost_keys{account="444455556666"} _ 2 1 stale`},
	{"RecordRefused", "firing 1m, ended 3m", `keyward_bad_records 0 2 1 0`},
	{"SubnetNearlyFull", "firing 1m, ended 2m", `keyward_cluster_free_addresses{cluster="a"} 2 1 2`},
	{"KmsuserNearLockOut", "firing 1m, ended 3m", `keyward_kmsuser_wrong_passwords{cluster="a"} 2 3 4 0`},
	{"HsmUserNearLockOut", "firing 1m, ended 3m", `keyward_hsm_user_wrong_passwords{cluster="a"} 2 3 4 0`},
	{"ConnectionsNearlyExhausted", "pending 1m, firing 6m, ended 7m", `
		keyward_max_connections{instance="a"} 100x7
		keyward_connections{instance="a"} 80 81x5 80`},
	{"ManyBadSignatures", "pending 2m, firing 7m, ended 14m", `
		keyward_requests_total{instance="a", code="InvalidSignatureException"} 0+60x5 300x20
		keyward_requests_total{instance="a", code="InvalidClientTokenId"} 0x4 0+60x5 300x15`},
	{"UnusableKeyRequested", "firing 2m, ended 6m", `keyward_unusable_key_calls_total 0x1 1x9`},
	{"KeyMaterialExpires", "pending 1m, firing 6m, ended 8m", `
		keyward_key_material_remaining_seconds 604800-60x8
		keyward_ending_remaining_seconds{kind="imported-material", state="later"} _ _ _ _ _ _ _ _ 604320`},
	{"EndingSoon", "firing 1m, ended 2m, firing 3m, ended 4m", `
		keyward_ending_remaining_seconds{kind="way-back", state="later"} 9999999 _x3
		keyward_ending_remaining_seconds{kind="way-back", state="due"} _ 86400 _x2
		keyward_ending_remaining_seconds{kind="imported-material", state="due"} _ _ _ 604800 600000
		keyward_ending_remaining_seconds{kind="endpoint-certificate", state="due"} 86400x4`},
	{"KeyDeletionScheduled", "firing 1m, ended 3m", `keyward_ending_remaining_seconds{kind="key-deletion", state="due"} _ 604800-60x1 _`},
	{"SignInClientRejected", "firing 1m, ended 3m", `keyward_ending_remaining_seconds{kind="client-secret", state="due"} _ 0 -60 _`},
	{"KeyHeldBack", "pending 1m, firing 2m, ended 4m", `keyward_key_held_back{key="a", region="us-east-1"} _ 1x2 _`},
	{"ClockJumped", "pending 3m, firing 4m, ended 5m, pending 6m, firing 7m, ended 8m", `
		keyward_clock_gap_seconds 7200 7200 90000 90000 90000 0 700000 700000 0
		keyward_key_held_back{key="a", region="us-east-1"} 1 1 _ 1 1 _ _ _ _`},
	{"ClocksDiffer", "pending 1m, firing 2m, ended 3m", `keyward_clock_difference_seconds 0 -90 90 0`},
	{"ClusterCertificateExpires", "firing 1m, ended 2m", `keyward_cluster_certificate_remaining_seconds{cluster="a"} 7776000-60x1 311040000 -700000`},
	{"EndpointCertificateExpires", "firing 1m, ended 2m, firing 4m, ended 5m, firing 6m, ended 7m", `
		keyward_endpoint_certificate_remaining_seconds 1209600-60x1 7776000 21660 21600 86400 0 86400
		keyward_endpoint_certificate_lifetime_seconds _ _ _ 86400 86400 86400 0 86400`},
	{"EndpointCertificateEndsSoon", "pending 1m, firing 3m, ended 4m, pending 6m, firing 8m, ended 9m", `
		keyward_endpoint_certificate_remaining_seconds{instance="from a file"} 21600-60x3 86400x5
		keyward_endpoint_certificate_remaining_seconds{instance="by ACME"} 172800x5 172740-60x2 7776000
		keyward_endpoint_certificate_lifetime_seconds{instance="by ACME"} 7776000x9
		keyward_endpoint_certificate_remaining_seconds{instance="renewed in time"} 18000-60x9
		keyward_endpoint_certificate_lifetime_seconds{instance="renewed in time"} 43200x9`},
	{"ProxyCertificateEndsSoon", "firing 1m, ended 2m", `keyward_xks_certificate_expiry_timestamp_seconds{key_store="a"} 21600x1 7776000`},
	{"TrailNotDelivered", "pending 1m, firing 6m, ended 7m", `keyward_trail_delivery_age_seconds 1200+60x6 0`},
	{"AuditExportPaused", "pending 1m, firing 6m, ended 7m", `
		keyward_audit_export_paused{instance="a"} 0 1 1 1 0 0 0 0
		keyward_audit_export_paused{instance="b"} 0 0 0 0 1 1 1 0`},
	{"AuditExportGap", "firing 1m, ended 3m", `keyward_audit_export_gap 0 1 1 0`},
	{"DiskNearlyFull", "pending 1m, firing 6m, ended 7m", `
		keyward_disk_bytes 100x7
		keyward_disk_free_bytes 10 9 8 7 6 5 4 10`},
	{"DiskFullSoon", "pending 1m, firing 6m, ended 7m", `keyward_disk_remaining_seconds 691200-60x6 6912000`},
	{"IssuerUnreachable", "pending 1m, firing 6m, ended 7m", `keyward_issuer_up{issuer="a"} 1 0x5 1`},
	{"IssuerKeysExpire", "firing 1m, ended 3m", `
		keyward_issuer_keys_remaining_seconds{issuer="a"} 14400-60x2 43200
		keyward_issuer_keys_remaining_seconds{issuer="never reached"} 0x3`},
	{"ProxyUnhealthy", "pending 2m, firing 5m, ended 7m", `
		keyward_key_store_state{key_store="a", state="CONNECTED"} 0 1x7
		keyward_key_store_state{key_store="with a cluster", state="CONNECTED"} 1x8
		keyward_xks_credential_timestamp_seconds{key_store="a"} 0x8
		keyward_xks_key_managers{key_store="a", state="UNAVAILABLE"} _ 0 _ _ 1 1 1 0 0
		keyward_xks_key_managers{key_store="a", state="ACTIVE"} _ 1 _ _ 0 0 0 1 1`},
	{"ExternalCallsFail", "pending 3m, firing 8m, ended 11m", `
		keyward_xks_requests_total{key_store="a", call="Encrypt"} 0+25x20
		keyward_xks_requests_total{key_store="a", call="Decrypt", exception="InvalidCiphertextException"} 0+25x20
		keyward_xks_requests_total{key_store="a", call="GetHealthStatus", exception="TimedOut"} 0+10x20
		keyward_xks_requests_total{key_store="a", call="Decrypt", exception="TimedOut"} 0x2 10+10x5 60x11`},
	{"KeyManagerNotActive", "pending 1m, firing 6m, ended 7m", `keyward_xks_key_managers{key_store="a", state="DEGRADED"} 0 1x5 0`},
	{"ProxyCertificateExpires", "firing 1m, ended 2m", `keyward_xks_certificate_expiry_timestamp_seconds{key_store="a"} 864000x1 7776000`},
	{"ProxyHasNoHsm", "pending 1m, firing 2m, ended 3m", `
		keyward_xks_proxy_hsms{instance="a", status="ACTIVE"} 1 0 0 1
		keyward_xks_proxy_hsms{instance="a", status="UNAVAILABLE"} 0 1 1 0`},
	{"ExternalKeyReplaced", "firing 1m, ended 3m", `keyward_xks_replaced_keys{key_store="cks-1"} 0 1 1 0`},
	{"ProxyKeyReplaced", "firing 1m, ended 3m", `keyward_xks_proxy_replaced_keys 0 1 1 0`},
	{"ProxyDiskNearlyFull", "pending 1m, firing 6m, ended 7m", `keyward_xks_proxy_disk_free_bytes 1073741824-1x6 2147483648`},
	{"NodeCutOff", "pending 1m, firing 2m, ended 3m", `keyward_cache_age_seconds 0.2 60 120 0.2`},
	{"EventsWaitInJournal", "pending 1m, firing 16m, ended 17m", `keyward_outage_journal_bytes 0 4096x15 0`},
	{"KeysLeftOut", "pending 1m, firing 6m, ended 7m, pending 8m, firing 13m, ended 14m", `
		keyward_outage_keys_left_out 0 1x5 0x7
		keyward_outage_credentials_left_out 0x7 1x5 0`},
	{"MachineAway", "pending 2m, firing 7m, ended 8m", `
		keyward_machine_ready{instance="a", machine="kms3", id="c"} 1 0x6 1
		keyward_machine_ready{instance="b", machine="kms3", id="c"} 1 1 0x6`},
	{"WorkNotDone", "pending 2m, firing 4m, ended 5m", `
		keyward_lease_held{instance="a", lease="keys"} 1 0x4
		keyward_lease_held{instance="b", lease="keys"} 0 1 0x2 1`},
	{"DatabaseLostChanges", "firing 1m, ended 3m", `
		keyward_database_losses{instance="a"} 0 1 1 0
		keyward_database_losses{instance="b"} 0 _ 1 0`},
	{"DatabaseRefusesLogins", "pending 1m, firing 3m, ended 4m", `keyward_database_login_refused 0 1x2 0`},
	{"DatabaseSettingUnsafe", "pending 1m, firing 6m, ended 8m", `
		keyward_database_setting_unsafe{instance="a", setting="fsync"} 0 1x2 _x2 1 1 0
		keyward_database_setting_unsafe{instance="b", setting="fsync"} 0 1x6 0`},
}

// TestAlertsOverTime checks when each alert is pending, fires and ends, as `promtool test rules` does. It does not use Prometheus's
// package rules, whose dependencies take longer to compile than all tests of alerts to run.
func TestAlertsOverTime(t *testing.T) {
	t.Parallel()
	for _, rule := range rules(t) {
		n := slices.IndexFunc(lives, func(l struct{ alert, states, metrics string }) bool { return l.alert == rule.Alert })
		if n < 0 {
			t.Errorf("%s has no states in this test", rule.Alert)
			continue
		}
		for _, life := range lives[n:] {
			if life.alert != rule.Alert {
				continue
			}
			if got := statesOf(t, rule, over(t, life.metrics)); got != life.states {
				t.Errorf("%s:\n got %s\nwant %s", rule.Alert, got, life.states)
			}
		}
	}
}

// over returns a scrape for each minute.
func over(t *testing.T, text string) (history [][]metric) {
	t.Helper()
	for line := range strings.Lines(strings.TrimSpace(text)) {
		name, values, err := language.ParseSeriesDesc(strings.TrimSpace(line))
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		for minute, v := range values {
			if minute == len(history) {
				history = append(history, nil)
			}
			if !v.Omitted {
				history[minute] = append(history[minute], metric{name, v.Value})
			}
		}
	}
	return history
}

// statesOf evaluates an alert after each scrape, as Prometheus does: it fires once its expression has been true for a series without
// interruption for the rule's duration.
func statesOf(t *testing.T, rule rulefmt.Rule, history [][]metric) string {
	t.Helper()
	var changes []string
	since, last := map[string]int{}, "ended"
	for minute := range history {
		active, state := map[string]int{}, "ended"
		for _, found := range evaluateFrom(t, time.Unix(0, 0), rule.Expr, history[:minute+1]) {
			series := labels.NewBuilder(found.Metric).Del(model.MetricNameLabel).Labels().String()
			begin, known := since[series]
			if !known {
				begin = minute
			}
			active[series] = begin
			if time.Duration(minute-begin)*scrapeInterval >= time.Duration(rule.For) {
				state = "firing"
			} else if state == "ended" {
				state = "pending"
			}
		}
		if state != last {
			changes = append(changes, fmt.Sprintf("%s %dm", state, minute))
		}
		since, last = active, state
	}
	return strings.Join(changes, ", ")
}
