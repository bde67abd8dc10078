package clusters

import (
	"encoding/pem"
	"slices"
	"testing"

	"keyward/internal/hsm/addressbook"
	"keyward/internal/hsm/clusterconfig"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmtest"
)

// TestConfigured checks that programs get the cluster of configure-cli first, and each cluster once.
func TestConfigured(t *testing.T) {
	data := t.TempDir()
	where := Places{clusterconfig.DirIn(data)}
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: hsmtest.UntrustedServer(t).Certificate[0]}))
	for id, label := range map[string]string{clusterA: "", clusterB: "payments"} {
		if err := where.Save(clusterconfig.Config{ClusterID: id, Label: label, TrustAnchor: ca}); err != nil {
			t.Fatal(err)
		}
	}
	if err := addressbook.New(addressbook.PathIn(data), false, nil).Put(addressbook.Entry{HsmID: "hsm-b", ClusterID: clusterB, IP: "127.9.0.2"}); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name   string
		chosen clusterconfig.Config
		want   []string
	}{
		{"none chosen", clusterconfig.Config{}, []string{clusterA + " hsm1", clusterB + " payments"}},
		{"by id", clusterconfig.Config{ClusterID: clusterB}, []string{clusterB + " payments", clusterA + " hsm1"}},
		{"by an HSM of this installation", clusterconfig.Config{Addresses: []string{"127.9.0.2"}}, []string{clusterB + " payments", clusterA + " hsm1"}},
		{"by another HSM", clusterconfig.Config{Addresses: []string{"10.0.0.1"}}, []string{" hsm1", clusterA + " hsm1", clusterB + " payments"}},
	} {
		if err := where.SaveStandard(Standard{Config: test.chosen}); err != nil {
			t.Fatal(err)
		}
		found, err := Configured(where)
		var got []string
		for _, target := range found {
			got = append(got, target.ClusterID+" "+target.TokenLabel())
		}
		if err != nil || !slices.Equal(got, test.want) {
			t.Errorf("%s: %q, %v; want %q", test.name, got, err, test.want)
		}
	}
}

// TestCopiedFolder checks that clients of a copied folder do not use the HSMs of the original.
func TestCopiedFolder(t *testing.T) {
	data := t.TempDir()
	path := addressbook.PathIn(data)
	entry := addressbook.Entry{HsmID: "hsm-a", ClusterID: clusterA, IP: "127.9.0.1", Listens: map[int]string{hsmproto.ClientPort: "127.9.0.1:2223"}}
	original := addressbook.New(path, false, nil)
	if err := original.Put(entry); err != nil {
		t.Fatal(err)
	}
	local := folderOf(Places{clusterconfig.DirIn(data)})
	if got, err := local.listeners(clusterA); err != nil || !slices.Equal(got, []string{"127.9.0.1:2223"}) || local.supervisor("127.9.0.1:2223") != original.Supervisor() {
		t.Errorf("%v of %s, %v", got, local.supervisor("127.9.0.1:2223"), err)
	}
	earlier, err := addressbook.Read(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := addressbook.New(path, false, earlier).Save(); err != nil { // as the start of the copy does
		t.Fatal(err)
	}
	if got, err := local.listeners(clusterA); err != nil || len(got) > 0 || !local.has(clusterA) {
		t.Errorf("the copy has %v, %v", got, err)
	}
}
