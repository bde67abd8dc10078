package keystore_test

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	awskms "github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/services/keystore/connection"
	"keyward/internal/services/kms/keys"
	"keyward/internal/storage/storagetest"
)

func TestCreateDoesNotContactHSMs(t *testing.T) {
	w := newWorld(t)
	id, err := w.create(createInput("Store", clusterA, "wrong password!"))
	w.must(err)
	e := w.describe(id)
	if len(id) != 21 || !strings.HasPrefix(id, "cks-") {
		t.Errorf("id %q", id)
	}
	if e.ConnectionState != connection.Disconnected || e.ConnectionErrorCode != "" || *e.CustomKeyStoreName != "Store" ||
		*e.CloudHsmClusterId != clusterA || *e.TrustAnchorCertificate != anchor() || !e.CreationDate.Equal(epoch) ||
		e.CustomKeyStoreType != types.CustomKeyStoreTypeAwsCloudhsm {
		t.Errorf("%+v", e)
	}
	if n := w.plane.hsms(clusterA).failed(); n != 0 {
		t.Errorf("%d logins were tried", n)
	}
}

func TestRepeatedCreate(t *testing.T) {
	w := newWorld(t)
	first := w.made()
	again := createInput("Store", clusterA, password)
	again.TrustAnchorCertificate = aws.String("a comment\n" + anchor() + "\n") // the same certificate in another format
	if id, err := w.create(again); err != nil || id != first {
		t.Errorf("%s, %v", id, err)
	}
	if all, err := w.gate.KeyStores(t.Context(), scope); err != nil || len(all) != 1 {
		t.Errorf("%d stores, %v", len(all), err)
	}
	_, err := w.create(createInput("Store", clusterA, "another password"))
	w.wants(err, "CustomKeyStoreNameInUseException")
	w.must(w.connect(first))
	w.await(first, connection.Connected)
	_, err = w.create(again)
	w.wants(err, "CustomKeyStoreNameInUseException")
}

// A repeated request succeeds only with the right password, so the number of attempts must be limited.
func TestRepeatedCreateIsNoPasswordOracle(t *testing.T) {
	w := newWorld(t)
	id := w.made()
	guess := func(guess string) (string, error) { return w.create(createInput("Store", clusterA, guess)) }
	for range 4 {
		_, err := guess("wrong password")
		w.wants(err, "CustomKeyStoreNameInUseException")
	}
	if again, err := guess(password); err != nil || again != id {
		t.Fatalf("the right password after four wrong ones: %q, %v", again, err)
	}
	_, err := guess("wrong password")
	w.wants(err, "CustomKeyStoreNameInUseException")
	w.restart()
	_, err = guess(password)
	w.wants(err, "CustomKeyStoreNameInUseException")
	w.must(w.connect(id)) // connecting still works
	w.await(id, connection.Connected)
}

// Concurrent identical requests must create one store.
func TestConcurrentCreatesOfTheSameStore(t *testing.T) {
	w := newWorld(t)
	ids := make([]string, 8)
	var all sync.WaitGroup
	for i := range ids {
		all.Go(func() {
			var err error
			if ids[i], err = w.create(createInput("Store", clusterA, password)); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if slices.Sort(ids); ids[0] != ids[len(ids)-1] {
		t.Errorf("different stores: %v", ids)
	}
}

func TestCreateRequirements(t *testing.T) {
	tests := []struct {
		name    string
		prepare func(*world)
		change  func(*awskms.CreateCustomKeyStoreInput)
		want    string
	}{
		{"name in use", func(w *world) { w.made() },
			func(in *awskms.CreateCustomKeyStoreInput) { in.CloudHsmClusterId = aws.String(clusterB) },
			"CustomKeyStoreNameInUseException"},
		{"name in use, with another cluster", func(w *world) { w.made() },
			func(in *awskms.CreateCustomKeyStoreInput) { in.CloudHsmClusterId = aws.String("cluster-ccccccccccc") },
			"CustomKeyStoreNameInUseException"},
		{"cluster in use", func(w *world) { w.made() },
			func(in *awskms.CreateCustomKeyStoreInput) { in.CustomKeyStoreName = aws.String("Other") },
			"CloudHsmClusterInUseException"},
		{"cluster restored from one in use", func(w *world) {
			w.made()
			w.plane.add("cluster-restored234", "family A", w.plane.hsms(clusterA).restored())
		}, func(in *awskms.CreateCustomKeyStoreInput) {
			in.CustomKeyStoreName, in.CloudHsmClusterId = aws.String("Other"), aws.String("cluster-restored234")
		}, "CloudHsmClusterInUseException"},
		{"no such cluster", func(w *world) { w.plane.alter(clusterA, nil) }, nil, "CloudHsmClusterNotFoundException"},
		{"not active", func(w *world) {
			w.plane.alter(clusterA, func(c *planeCluster) { c.Active, c.Serving = false, false })
		}, nil, "CloudHsmClusterNotActiveException"},
		{"not initialised", func(w *world) {
			w.plane.alter(clusterA, func(c *planeCluster) { c.Active, c.Certificate = false, nil })
		}, nil, "CloudHsmClusterNotActiveException"},
		{"degraded", func(w *world) { w.plane.alter(clusterA, func(c *planeCluster) { c.Active = false }) }, nil,
			"CloudHsmClusterNotActiveException"},
		{"one HSM", func(w *world) { w.plane.alter(clusterA, func(c *planeCluster) { c.Hsms = c.Hsms[:1] }) }, nil,
			"CloudHsmClusterInvalidConfigurationException"},
		{"one zone", func(w *world) { w.plane.alter(clusterA, func(c *planeCluster) { c.Hsms[1].Zone = c.Hsms[0].Zone }) }, nil,
			"CloudHsmClusterInvalidConfigurationException"},
		{"subnets in one zone", func(w *world) { w.plane.alter(clusterA, func(c *planeCluster) { c.Zones = c.Zones[:1] }) }, nil,
			"CloudHsmClusterInvalidConfigurationException"},
		{"rules missing", func(w *world) { w.plane.alter(clusterA, func(c *planeCluster) { c.open = false }) }, nil,
			"CloudHsmClusterInvalidConfigurationException"},
		{"foreign CA", nil, func(in *awskms.CreateCustomKeyStoreInput) { in.TrustAnchorCertificate = aws.String(foreign()) },
			"IncorrectTrustAnchorException"},
		{"the cluster's own certificate", nil, func(in *awskms.CreateCustomKeyStoreInput) {
			in.TrustAnchorCertificate = aws.String(string(certificate("family A")))
		}, "IncorrectTrustAnchorException"},
		{"no certificate", nil, func(in *awskms.CreateCustomKeyStoreInput) { in.TrustAnchorCertificate = aws.String("x") },
			"IncorrectTrustAnchorException"},
		{"missing password", nil, func(in *awskms.CreateCustomKeyStoreInput) { in.KeyStorePassword = nil }, "ValidationException"},
		{"missing all", nil, func(in *awskms.CreateCustomKeyStoreInput) {
			in.KeyStorePassword, in.TrustAnchorCertificate, in.CloudHsmClusterId = nil, nil, nil
		}, "ValidationException"},
		{"external store with a cluster", nil, func(in *awskms.CreateCustomKeyStoreInput) {
			in.CustomKeyStoreType = types.CustomKeyStoreTypeExternalKeyStore
		}, "ValidationException"},
		{"parameters of an external store", nil, func(in *awskms.CreateCustomKeyStoreInput) {
			in.XksProxyUriPath = aws.String("/kms/xks/v1")
		}, "ValidationException"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(t)
			if test.prepare != nil {
				test.prepare(w)
			}
			in := createInput("Store", clusterA, "a password of 13") // differs from the existing store's, so the request is not a repetition
			if test.change != nil {
				test.change(in)
			}
			_, err := w.create(in)
			w.wants(err, test.want)
			if strings.Contains(fmt.Sprint(err), "a password of 13") {
				t.Errorf("the error contains the password: %v", err)
			}
		})
	}
}

// TestTrustAnchorTexts sends the cluster's trust anchor as people save it, and other certificates.
func TestTrustAnchorTexts(t *testing.T) {
	w := newWorld(t)
	own := string(certificate("family A"))
	for text, problem := range map[string]string{
		"\ufeff" + anchor(): "", // a byte order mark
		strings.TrimSpace(strings.ReplaceAll(anchor(), "\n", "\r\n")): "",
		"Certificate:\n    Version: 3 (0x2)\n" + anchor():             "",
		foreign() + anchor(): "", // a chain
		foreign():            "is not the trust anchor certificate for the specified CloudHSM cluster. The cluster's certificate was signed with another key",
		own:                  "is not the trust anchor certificate for the specified CloudHSM cluster. It is the cluster's own certificate.",
		own + anchor():       "It is the cluster's own certificate.",
		anchor()[:300]:       "cannot be read: the -----END CERTIFICATE----- line is missing",
	} {
		in := createInput("Store", clusterA, password)
		in.TrustAnchorCertificate = &text
		id, err := w.create(in)
		if problem != "" {
			w.wants(err, "IncorrectTrustAnchorException")
			contains(t, fmt.Sprint(err), problem)
			continue
		}
		if err != nil {
			t.Errorf("%.30q…: %v", text, err)
			continue
		}
		w.must(w.remove(id)) // for the next one
	}
}

func TestStoreQuota(t *testing.T) {
	w := newWorld(t)
	for i := range 11 {
		cluster := fmt.Sprintf("cluster-quota%06d", i)
		w.plane.add(cluster, cluster, newHSMs(password))
		_, err := w.create(createInput(fmt.Sprint("Store ", i), cluster, password))
		if i < 10 {
			w.must(err)
		} else {
			w.wants(err, "LimitExceededException")
		}
	}
	// Repeated requests still succeed.
	if _, err := w.create(createInput("Store 3", "cluster-quota000003", password)); err != nil {
		t.Error(err)
	}
}

func TestUpdateProperties(t *testing.T) {
	w := newWorld(t)
	id := w.made()
	restored := "cluster-restored234"
	w.plane.add(restored, "family A", w.plane.hsms(clusterA).restored())

	w.wants(w.update(id, awskms.UpdateCustomKeyStoreInput{}), "ValidationException")
	w.wants(w.update(id, awskms.UpdateCustomKeyStoreInput{XksProxyUriPath: aws.String("/x")}), "ValidationException")
	w.wants(w.update("cks-00000000000000000", awskms.UpdateCustomKeyStoreInput{NewCustomKeyStoreName: aws.String("x")}),
		"CustomKeyStoreNotFoundException")
	// The new cluster must exist and be related to the old one.
	w.wants(w.update(id, awskms.UpdateCustomKeyStoreInput{CloudHsmClusterId: aws.String(clusterB)}), "CloudHsmClusterNotRelatedException")
	w.wants(w.update(id, awskms.UpdateCustomKeyStoreInput{CloudHsmClusterId: aws.String("cluster-ccccccccccc")}),
		"CloudHsmClusterNotFoundException")
	// It must be active and have two HSMs.
	w.plane.alter(restored, func(c *planeCluster) { c.Active = false })
	w.wants(w.update(id, awskms.UpdateCustomKeyStoreInput{CloudHsmClusterId: &restored}), "CloudHsmClusterNotActiveException")
	w.plane.alter(restored, func(c *planeCluster) { c.Active, c.Hsms = true, c.Hsms[:1] })
	w.wants(w.update(id, awskms.UpdateCustomKeyStoreInput{CloudHsmClusterId: &restored}), "CloudHsmClusterInvalidConfigurationException")
	w.plane.add(restored, "family A", w.plane.hsms(clusterA).restored())
	w.must(w.update(id, awskms.UpdateCustomKeyStoreInput{CloudHsmClusterId: &restored}))
	if e := w.describe(id); *e.CloudHsmClusterId != restored || w.m.Cluster(id) != restored {
		t.Errorf("%s, %s", *e.CloudHsmClusterId, w.m.Cluster(id))
	}
	w.must(w.update(id, awskms.UpdateCustomKeyStoreInput{CloudHsmClusterId: aws.String(clusterA)})) // related clusters can be swapped in both directions
	// A new password is only stored, not set in the cluster.
	w.must(w.update(id, awskms.UpdateCustomKeyStoreInput{KeyStorePassword: aws.String("SomethingElse")}))
	if got := w.plane.hsms(clusterA).password(); got != password {
		t.Errorf("the cluster's password is %q", got)
	}
	w.must(w.update(id, awskms.UpdateCustomKeyStoreInput{KeyStorePassword: aws.String(password)}))
	w.must(w.connect(id))
	w.await(id, connection.Connected)
	// The name can be changed while the store is connected.
	w.must(w.update(id, awskms.UpdateCustomKeyStoreInput{NewCustomKeyStoreName: aws.String("Renamed")}))
	if e := w.describe(id); *e.CustomKeyStoreName != "Renamed" || e.ConnectionState != connection.Connected {
		t.Errorf("%+v", e)
	}
	// Other properties cannot, even together with the name.
	w.wants(w.update(id, awskms.UpdateCustomKeyStoreInput{KeyStorePassword: aws.String("x234567")}), "CustomKeyStoreInvalidStateException")
	w.wants(w.update(id, awskms.UpdateCustomKeyStoreInput{
		KeyStorePassword: aws.String("x234567"), NewCustomKeyStoreName: aws.String("Mixed"),
	}), "CustomKeyStoreInvalidStateException")
	if e := w.describe(id); *e.CustomKeyStoreName != "Renamed" {
		t.Errorf("only the name was updated: %s", *e.CustomKeyStoreName)
	}
	other, err := w.create(createInput("Other", clusterB, password))
	w.must(err)
	w.wants(w.update(other, awskms.UpdateCustomKeyStoreInput{NewCustomKeyStoreName: aws.String("Renamed")}),
		"CustomKeyStoreNameInUseException")
}

func TestDeleteRequirements(t *testing.T) {
	w := newWorld(t)
	id := w.connected()
	w.wants(w.remove(id), "CustomKeyStoreInvalidStateException")
	k := w.key("1234abcd-12ab-34cd-56ef-1234567890ab", id)
	k.State, k.DeletionDate = types.KeyStatePendingDeletion, epoch
	store := w.db.KMS()
	w.must(store.Change(t.Context(), nil, func(tx keys.Tx) error { return tx.UpdateKey(k) }))
	w.must(w.disconnect(id))
	w.await(id, connection.Disconnected)
	w.wants(w.remove(id), "CustomKeyStoreHasCMKsException")
	w.must(store.Change(t.Context(), nil, func(tx keys.Tx) error { return tx.DeleteKey(k) }))
	h := w.plane.hsms(clusterA)
	before := len(h.keys)
	w.must(w.remove(id))
	w.wants(w.remove(id), "CustomKeyStoreNotFoundException")
	if len(h.keys) != before || h.users["kmsuser"] == nil {
		t.Error("the cluster was changed")
	}
	if w.m.Cluster(id) != "" || w.m.Available(k) {
		t.Error("the store still exists")
	}
	again, err := w.create(createInput("Store", clusterA, h.password()))
	w.must(err)
	w.must(w.connect(again))
	w.await(again, connection.Connected)
}

func TestDescribePages(t *testing.T) {
	w := newWorld(t)
	a := w.made()
	b, err := w.create(createInput("Other", clusterB, password))
	w.must(err)
	list := func(in awskms.DescribeCustomKeyStoresInput) (*awskms.DescribeCustomKeyStoresOutput, error) {
		out, _, err := w.call("DescribeCustomKeyStores", &in)
		if err != nil {
			return nil, err
		}
		return out.(*awskms.DescribeCustomKeyStoresOutput), nil
	}
	_, err = list(awskms.DescribeCustomKeyStoresInput{CustomKeyStoreId: &a, CustomKeyStoreName: aws.String("Store")})
	w.wants(err, "ValidationException")
	_, err = list(awskms.DescribeCustomKeyStoresInput{CustomKeyStoreName: aws.String("store")})
	w.wants(err, "CustomKeyStoreNotFoundException")
	byName, err := list(awskms.DescribeCustomKeyStoresInput{CustomKeyStoreName: aws.String("Other")})
	w.must(err)
	if *byName.CustomKeyStores[0].CustomKeyStoreId != b || byName.Truncated {
		t.Errorf("%+v", byName)
	}
	first, err := list(awskms.DescribeCustomKeyStoresInput{Limit: aws.Int32(1)})
	w.must(err)
	if !first.Truncated || first.NextMarker == nil || len(first.CustomKeyStores) != 1 {
		t.Fatalf("%+v", first)
	}
	second, err := list(awskms.DescribeCustomKeyStoresInput{Limit: aws.Int32(1), Marker: first.NextMarker})
	w.must(err)
	if second.Truncated || second.NextMarker != nil || len(second.CustomKeyStores) != 1 ||
		*second.CustomKeyStores[0].CustomKeyStoreId == *first.CustomKeyStores[0].CustomKeyStoreId {
		t.Errorf("%+v", second)
	}
	for _, marker := range []string{"x", "!", base64.RawURLEncoding.EncodeToString([]byte("1:x:" + a)), *first.NextMarker + "A"} {
		_, err := list(awskms.DescribeCustomKeyStoresInput{Marker: &marker})
		w.wants(err, "InvalidMarkerException")
	}
}

func TestEventsContainNoSecrets(t *testing.T) {
	w := newWorld(t)
	const secretly = "Secretly12345"
	_, event, err := w.call("CreateCustomKeyStore", createInput("Store", clusterA, secretly))
	w.must(err)
	line, err := event.AppendLines(nil)
	w.must(err)
	contains(t, string(line), `"requestParameters":{"clusterId":"`+clusterA+`"}`)
	contains(t, string(line), `"responseElements":{"customKeyStoreId":"cks-`)
	id := w.describeName("Store")
	update := &awskms.UpdateCustomKeyStoreInput{
		CustomKeyStoreId: &id, KeyStorePassword: aws.String(secretly + "!"), CloudHsmClusterId: aws.String(clusterA),
		NewCustomKeyStoreName: aws.String("Renamed"),
	}
	_, event, err = w.call("UpdateCustomKeyStore", update)
	w.must(err)
	line, err = event.AppendLines(nil)
	w.must(err)
	contains(t, string(line), `"requestParameters":{"clusterId":"`+clusterA+`"}`)
	contains(t, string(line), `"additionalEventData":{"customKeyStoreName":"Renamed","clusterId":"`+clusterA+`","previousCustomKeyStoreName":"Store"}`)
	w.failing(id)
	w.must(w.disconnect(id))
	for _, event := range storagetest.Waiting(t, w.db.DB) {
		for _, hidden := range []string{secretly, "BEGIN CERTIFICATE", "MII"} {
			if strings.Contains(event, hidden) {
				t.Errorf("the event contains %q: %s", hidden, event)
			}
		}
	}
	for _, row := range w.m.Rows() {
		for _, member := range row.Logged {
			if member == "KeyStorePassword" || member == "TrustAnchorCertificate" {
				t.Errorf("the event of %s contains %s", row.Name, member)
			}
		}
	}
	if strings.Contains(w.log.String(), secretly) {
		t.Error("the log contains the password")
	}
}

func (w *world) describeName(name string) string {
	w.t.Helper()
	out, _, err := w.call("DescribeCustomKeyStores", &awskms.DescribeCustomKeyStoresInput{CustomKeyStoreName: &name})
	w.must(err)
	return *out.(*awskms.DescribeCustomKeyStoresOutput).CustomKeyStores[0].CustomKeyStoreId
}
