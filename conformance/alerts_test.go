package conformance

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/rulefmt"

	"keyward/internal/base/durable/disktest"
	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// situations has the drill that must cause an alert of docs/alerts.yml.
var situations = map[string]string{
	"KeyStoreFailed":       "invalid-credentials",
	"KeyStoreDisconnected": "disconnected",
	"KeyStoreCutOff":       "network-cut",
	"HsmNotActive":         "hsm-lost",
	"NoHsm":                "no-active-hsm",
	"HsmsInOneZone":        "one-hsm",
	"SessionsExhausted":    "sessions-exhausted",
	"NoRecentBackup":       "no-backup",
	"SubnetNearlyFull":     "subnet-nearly-full",
	"KmsuserNearLockOut":   "user-locked-out",
}

// otherwise has the alerts that other tests cause.
var otherwise = []string{
	"KeywardDown", "EventsNotWritten", "CallsFail", "DiskNearlyFull", "DiskFullSoon", "TrailNotDelivered", "InstallationNotBackedUp",
	"NextStartWouldFail", "LastBackupDoesNotOpen", "BackupFoundDamage", "RecordRefused", "ContinuousBackupsBehind",
	"KeyMaterialLost",
	"HsmUserNearLockOut", "ConnectionsNearlyExhausted", "ManyBadSignatures", "UnusableKeyRequested", "MetricsMissing",
	"KeyMaterialExpires", "ClusterCertificateExpires", "EndpointCertificateExpires", "NodeCutOff", "WorkNotDone",
	"DatabaseLostChanges", "DatabaseRefusesLogins", "DatabaseSettingUnsafe", "MachineAway", "KeyHeldBack", "ClockJumped", "ClocksDiffer",
	"ProxyUnhealthy", "ExternalCallsFail", "KeyManagerNotActive", "ProxyCertificateExpires", "ProxyHasNoHsm", "ProxyDiskNearlyFull",
	"ExternalKeyReplaced", "ProxyKeyReplaced",
	"IssuerUnreachable", "IssuerKeysExpire",
	"EventsWaitInJournal", "Overloaded",
	"KeysLeftOut", "AuditExportPaused", "AuditExportGap",
	"EndpointCertificateEndsSoon", "ProxyCertificateEndsSoon",
	"EndingSoon", "KeyDeletionScheduled", "SignInClientRejected",
}

// TestAlertsOfKeyStores evaluates the alerts with Prometheus's own engine on the metrics of an installation, first healthy, then in each
// situation.
func TestAlertsOfKeyStores(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev"}})
	if fire := firing(t, scrape(t, i), scrape(t, i)); len(fire) > 0 {
		t.Errorf("%v fire on a healthy installation", fire)
	}
	t.Run("dashboard", func(t *testing.T) { showsAnInstallation(t, i) })
	for _, rule := range rules(t) {
		name, drilled := situations[rule.Alert]
		if !drilled && !slices.Contains(otherwise, rule.Alert) {
			t.Errorf("no test causes %s", rule.Alert)
		}
		if drilled && !t.Run(rule.Alert, func(t *testing.T) { mustFire(t, i, rule.Alert, name) }) {
			return // the installation may still be broken
		}
	}
	stores, err := i.KMS().DescribeCustomKeyStores(t.Context(), &kms.DescribeCustomKeyStoresInput{})
	if err != nil {
		t.Fatal(err)
	}
	// A drill has left another cluster. Each HSM counts for itself.
	guess := "CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:notThePassword keyward cloudhsm-cli --cluster-id " + *stores.CustomKeyStores[0].CloudHsmClusterId
	i.Await("HsmUserNearLockOut to fire", func() bool {
		i.Shell(t.TempDir(), guess+" key list >&2 || true", "")
		return slices.Contains(firing(t, scrape(t, i)), "HsmUserNearLockOut")
	})
	i.Shell(t.TempDir(), "keyward clock advance 3600d", "") // the example's certificates are valid for ten years
	if fire := firing(t, scrape(t, i)); !slices.Contains(fire, "ClusterCertificateExpires") {
		t.Errorf("shortly before the certificates expire, only %v fire", fire)
	}
}

// mustFire causes a situation, in which the alert must fire, and repairs it.
func mustFire(t *testing.T, i *keywardtest.Installation, alert, situation string) {
	shared := *i
	i = &shared
	i.T = t
	before := scrape(t, i)
	fires := func() bool { return slices.Contains(firing(t, before, scrape(t, i)), alert) }
	i.Shell(t.TempDir(), "keyward drill start "+situation, "")
	i.Await(alert+" to fire", fires)
	i.Shell(t.TempDir(), "keyward drill stop", "")
	before = scrape(t, i)
	i.Await(alert+" to end", func() bool { return !fires() })
}

// TestAlertsOfClients needs no HSMs.
func TestAlertsOfClients(t *testing.T) {
	t.Parallel()
	const maxConnections = 100
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev", "--max-connections", strconv.Itoa(maxConnections)}})
	client := i.KMS()
	history := [][]metric{scrape(t, i)}

	stranger := kms.New(i.KMS().Options(), func(o *kms.Options) {
		o.Credentials = credentials.NewStaticCredentialsProvider("AKIAIOSFODNN7EXAMPLE", "guess", "")
	})
	for range 2 { // the first failures begin a time series, which is no increase
		for range 70 {
			if _, err := stranger.ListKeys(t.Context(), &kms.ListKeysInput{}); err == nil {
				t.Fatal("a stranger can list keys")
			}
		}
		history = append(history, scrape(t, i))
	}
	importMaterial(t, client, time.Now().Add(10*time.Minute))
	i.Shell(t.TempDir(), "keyward clock advance 8m", "") // into the last quarter of its lifetime
	useDeletedKey(t, client)
	for range maxConnections {
		c, err := new(net.Dialer).DialContext(t.Context(), "tcp", strings.TrimPrefix(i.Endpoint, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }() // the installation may have closed it
	}
	want := []string{"ConnectionsNearlyExhausted", "ManyBadSignatures", "UnusableKeyRequested", "KeyDeletionScheduled", "KeyMaterialExpires"}
	history = append(history, scrape(t, i))
	if fire := firing(t, history...); !slices.Equal(fire, want) {
		t.Errorf("%v fire, want %v", fire, want)
	}
	wantAccount(t, history, want[2:]...)

	trail := filepath.Join(i.Data, "trail")
	if err := errors.Join(os.RemoveAll(trail), os.WriteFile(trail, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	undelivered := func() bool { return slices.Contains(firing(t, scrape(t, i)), "TrailNotDelivered") }
	i.Shell(t.TempDir(), "keyward clock advance 30m", "")
	if !undelivered() {
		t.Error("TrailNotDelivered does not fire although the folder cannot be made")
	}
	if err := os.Remove(trail); err != nil {
		t.Fatal(err)
	}
	i.Await("TrailNotDelivered to end", func() bool { return !undelivered() })

	forgotten := func() bool { return slices.Contains(firing(t, scrape(t, i)), "InstallationNotBackedUp") }
	i.Shell(t.TempDir(), "keyward clock advance 48h", "")
	if !forgotten() {
		t.Error("InstallationNotBackedUp does not fire two days after the first start")
	}
	i.Shell(t.TempDir(), "umask 077; echo correct horse battery staple >passphrase; keyward admin backup --to . --passphrase-file passphrase", "")
	if forgotten() {
		t.Error("InstallationNotBackedUp fires after a backup")
	}
}

// importMaterial creates a key with imported material.
func importMaterial(t *testing.T, client *kms.Client, until time.Time) {
	t.Helper()
	key, err := client.CreateKey(t.Context(), &kms.CreateKeyInput{Origin: types.OriginTypeExternal})
	if err != nil {
		t.Fatal(err)
	}
	id := key.KeyMetadata.KeyId
	token, err := client.GetParametersForImport(t.Context(), &kms.GetParametersForImportInput{
		KeyId: id, WrappingAlgorithm: types.AlgorithmSpecRsaesOaepSha256, WrappingKeySpec: types.WrappingKeySpecRsa2048,
	})
	if err != nil {
		t.Fatal(err)
	}
	public, err := x509.ParsePKIXPublicKey(token.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	wrapped, err := rsa.EncryptOAEP(sha256.New(), rand.Reader, public.(*rsa.PublicKey), make([]byte, 32), nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.ImportKeyMaterial(t.Context(), &kms.ImportKeyMaterialInput{
		KeyId: id, ImportToken: token.ImportToken, EncryptedKeyMaterial: wrapped, ExpirationModel: types.ExpirationModelTypeKeyMaterialExpires, ValidTo: &until,
	}); err != nil {
		t.Fatal(err)
	}
}

// useDeletedKey uses a key that is pending deletion.
func useDeletedKey(t *testing.T, client *kms.Client) {
	t.Helper()
	key, err := client.CreateKey(t.Context(), &kms.CreateKeyInput{})
	if err != nil {
		t.Fatal(err)
	}
	id := key.KeyMetadata.KeyId
	if _, err := client.ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: id}); err != nil {
		t.Fatal(err)
	}
	if _, err := client.Encrypt(t.Context(), &kms.EncryptInput{KeyId: id, Plaintext: []byte("x")}); err == nil {
		t.Fatal("a key that is pending deletion can be used")
	}
}

// TestAlertsOfAFullDisk fills the disk of an installation, which then refuses all calls.
func TestAlertsOfAFullDisk(t *testing.T) {
	dir := t.TempDir()
	disktest.Mount(t, dir, 16<<20)
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}, Data: filepath.Join(dir, "data")})
	t.Cleanup(i.Stop) // before the file system is unmounted
	history := [][]metric{scrape(t, i)}
	if fire := firing(t, history...); len(fire) > 0 {
		t.Errorf("%v fire before the disk is full", fire)
	}
	disktest.Fill(t, dir)
	for range 2 {
		for refused := 0; refused < 10; { // the newest file has room for some events
			if _, err := i.KMS().ListKeys(t.Context(), &kms.ListKeysInput{}); err != nil {
				refused++
			}
		}
		history = append(history, scrape(t, i))
	}
	want := []string{"EventsNotWritten", "CallsFail", "DiskNearlyFull"}
	if fire := firing(t, history...); !slices.Equal(fire, want) {
		t.Errorf("%v fire, want %v", fire, want)
	}
}

// TestAlertsOfTheEndpoint uses a certificate that expires in a week.
func TestAlertsOfTheEndpoint(t *testing.T) {
	t.Parallel()
	certificate, key := shortCertificate(t)
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--tls-cert", certificate, "--tls-key", key}})
	if fire := firing(t, scrape(t, i)); !slices.Equal(fire, []string{"EndpointCertificateExpires"}) {
		t.Errorf("%v fire", fire)
	}
}

// TestAlertsOfSeals loses the key file, and replaces it through the running process.
func TestAlertsOfSeals(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--seal-key", filepath.Join(dir, "key")}})
	const backup = "keyward admin backup --to . --seal-key key"
	for _, step := range []struct {
		script string
		alerts []string
	}{
		{backup, nil},
		{"rm key; fails keyward doctor", []string{"NextStartWouldFail", "LastBackupDoesNotOpen"}},
		{"keyward admin seal add --new-seal-key key", []string{"LastBackupDoesNotOpen"}},
		{backup, nil},
	} {
		i.Shell(dir, step.script, "")
		i.Await("other alerts after "+step.script, func() bool { return slices.Equal(firing(t, scrape(t, i)), step.alerts) })
	}
}

// TestAlertsOfNodes removes the standby of the database of a node of `keyward serve`, and then takes the database away.
func TestAlertsOfNodes(t *testing.T) {
	t.Parallel()
	database := postgrestest.Start(t, "fsync=on")
	url := database.Database(t, "")
	database.Standby(t)
	node := keywardtest.Nodes(t, url, 1, keywardtest.Options{})[0]
	machine := node.Join(url, keywardtest.Options{Args: []string{"--hsms", t.TempDir()}})
	await := func(want ...string) {
		t.Helper()
		node.Await("other alerts", func() bool { return slices.Equal(firing(t, scrape(t, node)), want) })
	}
	machine.Stop()
	await("MachineAway") // and no other, once the node has taken the leases
	mustShow(t, dashboard(t, "Nodes of keyward serve"), scrape(t, node))
	mustBeDocumented(t, scrape(t, node))
	node.Shell(t.TempDir(), `keyward admin remove-hsm-host "$(hostname)"`, "")
	for _, step := range []struct {
		standbys string
		alerts   []string
	}{{"", []string{"DatabaseSettingUnsafe"}}, {"*", nil}} {
		database.Execute(t, "ALTER SYSTEM SET synchronous_standby_names = '"+step.standbys+"'")
		database.Execute(t, "SELECT pg_reload_conf()")
		await(step.alerts...)
	}
	database.Execute(t, "ALTER DATABASE test1 ALLOW_CONNECTIONS false")
	node.Shell(t.TempDir(), "keyward doctor || true", "") // otherwise the node would notice within a minute
	await("DatabaseRefusesLogins")
	database.Execute(t, "ALTER DATABASE test1 ALLOW_CONNECTIONS true")
	node.Shell(t.TempDir(), "keyward doctor || true", "")
	await()
	database.Kill(t)
	await("MetricsMissing", "NodeCutOff", "WorkNotDone")
	database.Restart(t)
	await()
}

// TestAlertOfLostChanges promotes a standby that lags.
func TestAlertOfLostChanges(t *testing.T) {
	t.Parallel()
	primary := postgrestest.Start(t)
	url := primary.Database(t, "")
	standby, link := primary.Standby(t), postgrestest.NewProxy(t, url, nil)
	node := keywardtest.Nodes(t, link.URL, 1, keywardtest.Options{})[0]
	primary.Abandon(t, standby)
	node.Await("a change that the node's polls have seen", func() bool {
		made, err := node.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{})
		if err == nil {
			_, err = node.KMS().DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: made.KeyMetadata.KeyId})
		}
		return err == nil
	})
	primary.Kill(t)
	standby.Restart(t)
	standby.Promote(t)
	link.Redirect(t, standby.Same(t, url))
	node.Await("the alert", func() bool { return slices.Contains(firing(t, scrape(t, node)), "DatabaseLostChanges") })
}

// TestAlertsOfAWrongClock replaces a node by one whose clock is beyond the waiting period of a key.
func TestAlertsOfAWrongClock(t *testing.T) {
	t.Parallel()
	url := postgrestest.Database(t, "")
	node := keywardtest.Nodes(t, url, 1, keywardtest.Options{})[0]
	useDeletedKey(t, node.KMS())
	node.Stop()
	node = node.Join(url, keywardtest.Options{Binary: keywardtest.WithWrongClock(t, node.Binary, 31*24*time.Hour)})
	node.Await("both alerts", func() bool {
		fire := firing(t, scrape(t, node))
		return slices.Contains(fire, "KeyHeldBack") && slices.Contains(fire, "ClocksDiffer")
	})
	wantAccount(t, [][]metric{scrape(t, node)}, "KeyHeldBack")
}

// TestAlertOfTooManyKeys fills the memory of a node with a grace. Each key has a large policy of its own.
func TestAlertOfTooManyKeys(t *testing.T) {
	t.Parallel()
	small := keywardtest.Options{Args: []string{"--outage-grace", "2m"}, Outages: t.TempDir(), Env: []string{"GOMEMLIMIT=48MiB"}}
	node := keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, small)[0]
	fires := func() bool { return slices.Contains(firing(t, scrape(t, node)), "KeysLeftOut") }
	if fires() {
		t.Error("the alert fires without keys")
	}
	for n := range 110 {
		policy := fmt.Sprintf(`{"Version":"2012-10-17","Statement":[{"Sid":"%s%d","Effect":"Allow",`+
			`"Principal":{"AWS":"arn:aws:iam::111122223333:root"},"Action":"kms:*","Resource":"*"}]}`, strings.Repeat("a", 30_000), n)
		node.Await("another key", func() bool {
			_, err := node.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{Policy: &policy})
			return err == nil
		})
	}
	node.Await("the alert", fires)
}

// TestAlertsOfASilentProcess has the metric of Prometheus for a process that does not answer.
func TestAlertsOfASilentProcess(t *testing.T) {
	down := up
	down.value = 0
	if fire := firing(t, []metric{down}); !slices.Equal(fire, []string{"KeywardDown"}) {
		t.Errorf("%v fire", fire)
	}
}

func shortCertificate(t *testing.T) (certificate, key string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().AddDate(0, 0, 7), IPAddresses: []net.IP{{127, 0, 0, 1}}}
	signed, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	write := func(name, kind string, der []byte) string {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	return write("endpoint.crt", "CERTIFICATE", signed), write("endpoint.key", "PRIVATE KEY", encoded)
}

// rules returns the alerts of docs/alerts.yml.
func rules(t *testing.T) (all []rulefmt.Rule) {
	t.Helper()
	parsed, errs := rulefmt.ParseFile("../docs/alerts.yml", false, model.UTF8Validation, language, slog.New(slog.DiscardHandler))
	if len(errs) > 0 {
		t.Fatal(errs)
	}
	for _, group := range parsed.Groups {
		all = append(all, group.Rules...)
	}
	return all
}

// wantAccount checks that some alerts name the management account.
func wantAccount(t *testing.T, history [][]metric, alerts ...string) {
	t.Helper()
	for _, rule := range rules(t) {
		for _, found := range evaluate(t, rule.Expr, history...) {
			if slices.Contains(alerts, rule.Alert) && found.Metric.Get("account") != "111122223333" {
				t.Errorf("%s has the labels %v", rule.Alert, found.Metric)
			}
		}
	}
}

// firing returns the alerts whose expression is true after a history of scrapes, without waiting for their duration.
func firing(t *testing.T, history ...[]metric) (all []string) {
	t.Helper()
	for _, rule := range rules(t) {
		if len(evaluate(t, rule.Expr, history...)) > 0 {
			all = append(all, rule.Alert)
		}
	}
	return all
}
