package metrics

import (
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"time"

	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/prometheus/client_golang/prometheus"

	"keyward/internal/base/clock"
	"keyward/internal/base/fault"
	"keyward/internal/operator"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/keystore"
	"keyward/internal/services/kms"
	"keyward/internal/storage/sqlstore"
)

// Services are the sources of the metrics that docs/alerts.yml uses.
type Services struct {
	DB       *sqlstore.DB
	Stores   *keystore.Manager
	Clusters *cloudhsm.Service
	Keys     *kms.Service
	Backups  operator.Backups
	Secrets  operator.KnownSecrets
	Lost     operator.LostChanges
	Clock    *clock.Clock
	Outvoted func() bool // reports whether this node's clock is known to be wrong
	Closed   func() bool // reports whether the installation refuses calls
	Log      *slog.Logger
}

// AddServices registers the metrics of s.
func (m *Metrics) AddServices(s Services) {
	w := warnings{s}
	m.addCollector([]*prometheus.Desc{
		storeScope, clusterScope,
		storeState, storeError, storeInfo, storeHsms, storeFree, storeBusy, proxyCredential, proxyCertificate, proxyManagers, proxyReplaced,
		hsmCount, hsmZones, backupAge, certLeft, freeInNet, guesses, userGuesses,
		allKeys, doomedKeys, deletion, expiry, heldBack, losses, backupTime,
	}, w.collect)
	m.addGauge("keyward_clock_ahead_seconds", "How far the installation's clock has been advanced beyond the host's "+
		"clock for testing.",
		func() float64 { return s.Clock.Offset().Seconds() })
	m.addGauge("keyward_closed", "1 if the installation is closed for a migration and is not serving requests.", func() float64 { return oneIf(s.Closed()) })
	m.addGauge("keyward_known_secrets", "1 if the installation has ever loaded key material or access keys from a file or a tag.", w.knownSecrets)
}

// AddClockGap registers the metric of the horizon.
func (m *Metrics) AddClockGap(gap func() time.Duration) {
	m.addGauge("keyward_clock_gap_seconds", "How far scheduled deletions lag behind the clock after a forward clock "+
		"jump; otherwise 0.",
		func() float64 { return gap().Seconds() })
}

// warnings computes metrics from records on each scrape. Their labels are IDs of existing key stores and clusters, so deleted ones cost no
// memory.
type warnings struct{ Services }

// readTimeout limits the time for reading the records.
const readTimeout = 5 * time.Second

var (
	storeState = describe("keyward_key_store_state", "1 for the current ConnectionState of a custom key store, 0 for the others.", "key_store", "state")
	storeError = describe("keyward_key_store_error", "1 while a custom key store is FAILED, with its ConnectionErrorCode.", "key_store", "code")
	storeInfo  = describe("keyward_key_store_info", "Always 1. The labels identify the cluster of a custom key store.", "key_store", "cluster")
	storeHsms  = describe("keyward_key_store_reachable_hsms", "HSMs that KMS can use for a CONNECTED key store.", "key_store")
	storeFree  = describe("keyward_key_store_free_sessions", "Free HSM sessions in a CONNECTED key store. "+
		"Operations fail when no session is free.", "key_store")
	storeBusy = describe("keyward_key_store_refused_operations_total", "Operations that failed since the key store connected, because no session was free.", "key_store")
	hsmCount  = describe("keyward_cluster_hsms", "HSMs of an activated cluster, by state.", "cluster", "state")
	hsmZones  = describe("keyward_cluster_zones", "Availability Zones in which an activated cluster has an active HSM. Creating keys needs two.", "cluster")
	backupAge = describe("keyward_cluster_backup_age_seconds", "Age of the newest backup of a cluster with HSMs; +Inf without a backup.", "cluster")
	certLeft  = describe("keyward_cluster_certificate_remaining_seconds", "Time until the cluster certificate or its trust anchor expires.", "cluster")
	freeInNet = describe("keyward_cluster_free_addresses", "Lowest number of free IP addresses in any of the cluster's subnets.", "cluster")
	guesses   = describe("keyward_kmsuser_wrong_passwords", "Consecutive failed kmsuser logins, "+
		"as the maximum across HSMs. The fifth failure locks the user.", "cluster")
	userGuesses = describe("keyward_hsm_user_wrong_passwords", "Highest number of consecutive failed logins for any "+
		"HSM user other than kmsuser.", "cluster")
	allKeys    = describe("keyward_keys", "KMS keys in all accounts.")
	doomedKeys = describe("keyward_keys_pending_deletion", "KMS keys that are pending deletion.")
	deletion   = describe("keyward_key_deletion_remaining_seconds", "Time until the account's next KMS key is deleted. "+
		"Absent if no key is pending deletion.", "account")
	expiry = describe("keyward_key_material_remaining_seconds", "Time until the account's next imported key material "+
		"expires. Absent if no key material expires.", "account")
	heldBack = describe("keyward_key_held_back", "1 for KMS keys whose deletion or key material removal is "+
		"postponed because the clock may be wrong. Only the first keys are listed.", "key", "account", "region")
	losses = describe("keyward_database_losses", "Periods in which the database lost acknowledged changes, "+
		"and which an operator has not yet confirmed.")
	backupTime = describe("keyward_last_backup_timestamp_seconds", "Time of the installation's last backup or "+
		"restore, or else its creation. Absent if it is backed up by other means.")
)

// Scrapes need no credentials, so these have no names of accounts or key stores.
var (
	storeScope = describe("keyward_key_store_scope_info",
		"Always 1. The labels give the account and Region of a custom key store.",
		"key_store", "account", "region")
	clusterScope = describe("keyward_cluster_scope_info",
		"Always 1. The labels give the account and Region of a cluster.",
		"cluster", "account", "region")
)

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, labels, nil)
}

// collect sends all metrics of records. If records cannot be read, their metrics are missing and the log has the reason.
func (w warnings) collect(ctx context.Context, to chan<- prometheus.Metric) {
	used, err := w.collectStores(ctx, to)
	if err == nil {
		err = w.collectClusters(ctx, to, used)
	}
	if err == nil {
		err = w.collectBackup(ctx, to)
	}
	if err == nil {
		err = w.collectLosses(ctx, to)
	}
	if err == nil && !w.Outvoted() {
		err = w.collectHeldBack(ctx, to)
	}
	if err == nil {
		err = w.collectKeys(ctx, to) // last, because the alert MetricsMissing looks for keyward_keys
	}
	if err != nil {
		w.Log.Error("computing metrics failed", "error", err)
	}
}

// collectStores returns the IDs of the clusters that key stores use.
func (w warnings) collectStores(ctx context.Context, to chan<- prometheus.Metric) (used map[string]bool, err error) {
	stores, err := fault.SkipCorrupted(w.DB.KeyStores().AllKeyStores(ctx))
	used = make(map[string]bool)
	for _, store := range stores {
		used[store.ClusterID] = true
		w.collectStore(to, store)
	}
	return used, err
}

func (w warnings) collectStore(to chan<- prometheus.Metric, store *keystore.Record) {
	to <- gauge(storeScope, 1, store.ID, store.Scope.Account, store.Scope.Region)
	for _, state := range kmstypes.ConnectionStateType("").Values() {
		to <- gauge(storeState, oneIf(state == store.State), store.ID, string(state))
	}
	if store.ErrorCode != "" {
		to <- gauge(storeError, 1, store.ID, string(store.ErrorCode))
	}
	if store.Proxy != nil {
		w.collectProxy(to, store)
		return
	}
	to <- gauge(storeInfo, 1, store.ID, store.ClusterID)
	if usage, connected := w.Stores.Usage(store.Scope, store.ID); connected {
		to <- gauge(storeHsms, float64(usage.Hsms), store.ID)
		to <- gauge(storeFree, float64(usage.Sessions-usage.Busy), store.ID)
		to <- prometheus.MustNewConstMetric(storeBusy, prometheus.CounterValue, float64(usage.Refused), store.ID)
	}
}

// collectClusters leaves out clusters that have no HSMs and no key store, because they are not in use.
func (w warnings) collectClusters(ctx context.Context, to chan<- prometheus.Metric, used map[string]bool) error {
	conditions, err := w.Clusters.Conditions(ctx)
	for _, c := range conditions {
		if len(c.Hsms) > 0 || used[c.Cluster.ID] {
			w.collectCluster(to, c)
		}
	}
	return err
}

func (w warnings) collectCluster(to chan<- prometheus.Metric, c cloudhsm.Condition) {
	to <- gauge(clusterScope, 1, c.Cluster.ID, c.Cluster.Scope.Account, c.Cluster.Scope.Region)
	for _, state := range hsmtypes.HsmState("").Values() {
		if state != hsmtypes.HsmStateDeleted { // they are no longer in a cluster
			to <- gauge(hsmCount, float64(c.Hsms[state]), c.Cluster.ID, string(state))
		}
	}
	to <- gauge(hsmZones, float64(c.Zones), c.Cluster.ID)
	if chain := c.Cluster.Chain(); len(chain) > 0 {
		first := slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		to <- gauge(certLeft, first.NotAfter.Sub(w.Clock.Now()).Seconds(), c.Cluster.ID)
	}
	to <- gauge(freeInNet, float64(c.FreeAddresses), c.Cluster.ID)
	to <- gauge(guesses, float64(c.WrongPasswords[kmsuser]), c.Cluster.ID)
	others := 0
	for user, n := range c.WrongPasswords {
		if user != kmsuser {
			others = max(others, n)
		}
	}
	to <- gauge(userGuesses, float64(others), c.Cluster.ID)
	if len(c.Hsms) == 0 {
		return // the last HSM left a backup, and there is nothing new to back up
	}
	age := math.Inf(1)
	if !c.LastBackup.IsZero() {
		age = w.Clock.Now().Sub(c.LastBackup).Seconds()
	}
	to <- gauge(backupAge, age, c.Cluster.ID)
}

func (w warnings) collectKeys(ctx context.Context, to chan<- prometheus.Metric) error {
	c, err := w.Keys.Catalog.Condition(ctx)
	if err != nil {
		return fmt.Errorf("reading the condition of the keys: %w", err)
	}
	next, err := w.Keys.Catalog.NextEndings(ctx)
	if err != nil {
		return fmt.Errorf("reading when keys end: %w", err)
	}

	to <- gauge(allKeys, float64(c.Keys))
	to <- gauge(doomedKeys, float64(c.PendingDeletion))
	for account, date := range next.Deletions {
		to <- gauge(deletion, date.Sub(w.Clock.Now()).Seconds(), account)
	}
	for account, date := range next.Expiries {
		to <- gauge(expiry, date.Sub(w.Clock.Now()).Seconds(), account)
	}
	return nil
}

// maxHeldBack limits the series of heldBack.
const maxHeldBack = 20

func (w warnings) collectHeldBack(ctx context.Context, to chan<- prometheus.Metric) error {
	held, err := w.Keys.Life.HeldBack(ctx)
	for _, k := range held[:min(len(held), maxHeldBack)] {
		to <- gauge(heldBack, 1, k.ID, k.Scope.Account, k.Scope.Region)
	}
	return err
}

func (w warnings) collectBackup(ctx context.Context, to chan<- prometheus.Metric) error {
	last, err := w.Backups.Last(ctx)
	if err == nil && !last.Elsewhere {
		to <- gauge(backupTime, float64(last.Time.UnixMilli())/1000)
	}
	return err
}

func (w warnings) collectLosses(ctx context.Context, to chan<- prometheus.Metric) error {
	all, err := w.Lost.Unconfirmed(ctx)
	if err == nil {
		to <- gauge(losses, float64(len(all)))
	}
	return err
}

func (w warnings) knownSecrets() float64 {
	ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	since, err := w.Secrets.Since(ctx)
	if err != nil {
		w.Log.Error("computing metrics failed", "error", err)
		return math.NaN()
	}
	return oneIf(!since.IsZero())
}

// kmsuser is the crypto user of key stores.
const kmsuser = "kmsuser"

func gauge(d *prometheus.Desc, value float64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
}
