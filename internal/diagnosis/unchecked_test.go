package diagnosis_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
	"keyward/internal/keywardtest/must"
)

func linkNamed(k diagnosis.KeyStore, name string) diagnosis.Link {
	return k.Links[slices.IndexFunc(k.Links, func(l diagnosis.Link) bool { return l.Name == name })]
}

func TestEveryFindingMatchesTheSchema(t *testing.T) {
	schema := must.Value(readSchema(t).Resolve(nil))(t)

	for id, cause := range signs {
		f := diagnosistest.Healthy(t).Facts()
		cause(t, &f)

		// Two expiring anchors share one repair.
		rules := &f.Stores[0].Rules.Value
		rules.Anchors = slices.Repeat(rules.Anchors, 2)

		var document any
		must.Do(t, json.Unmarshal(must.Value(json.Marshal(diagnosis.Diagnose(f)))(t), &document))
		if err := schema.Validate(document); err != nil {
			t.Errorf("%s: %v", id, err)
		}
	}
}

func TestSuppressedFindingLeavesNoCheckMark(t *testing.T) {
	f := diagnosistest.Healthy(t).Facts()
	signs["network-errors"](t, &f)
	machinesBlocked(2)(t, &f)

	network := linkNamed(diagnosis.Diagnose(f).KeyStores[0], diagnosis.LinkNetwork)
	if network.State != diagnosis.StateCutOff || network.Label != diagnosis.LabelUnchecked {
		t.Errorf("got %+v", network)
	}
}

func TestLastBackupOfADeletedCluster(t *testing.T) {
	for name, change := range map[string]func(*diagnosis.Store){
		"only backup":              func(s *diagnosis.Store) { s.Backups.Value = s.Backups.Value[:1] },
		"older backup lacks a key": func(*diagnosis.Store) {},
		"no subnets for a restore": func(s *diagnosis.Store) { s.Network.Value.Subnets = nil },
	} {
		t.Run(name, func(t *testing.T) {
			w := diagnosistest.Healthy(t)
			w.NextDay()
			f := w.Facts()

			store := &f.Stores[0]
			store.Cluster.Value = nil
			newest := &store.Backups.Value[0]
			newest.BackupState = hsmtypes.BackupStatePendingDeletion
			newest.DeleteTimestamp = new(f.Now.AddDate(0, 0, 7))
			change(store)

			k := diagnosis.Diagnose(f).KeyStores[0]
			link := linkNamed(k, diagnosis.LinkBackups)
			deadline := newest.DeleteTimestamp.Format(time.DateOnly)
			if link.State != diagnosis.StateAtRisk || !strings.Contains(link.Text, deadline) {
				t.Errorf("got %+v", link)
			}

			repair := show(k.Repair)
			if strings.Count(repair, "restore-backup") != 1 || strings.Contains(repair, "backup-0") {
				t.Errorf("the repair does not use the newest backup:\n%s", repair)
			}
		})
	}
}

func TestStatusOfClustersWithoutAKeyStore(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*diagnosis.Store)
		want   string
	}{
		"empty":        {func(s *diagnosis.Store) { s.Cluster.Value.Hsms = nil }, "well"},
		"deleted":      {func(s *diagnosis.Store) { s.Cluster.Value = nil }, "well"},
		"no backup":    {func(s *diagnosis.Store) { s.Backups.Value = nil }, "well"},
		"unreadable":   {func(s *diagnosis.Store) { s.Users.Missing = &diagnosis.Missing{Why: "denied"} }, "well"},
		"degraded HSM": {func(s *diagnosis.Store) { s.Cluster.Value.Hsms[0].State = "DEGRADED" }, "at risk"},
		"one HSM":      {func(s *diagnosis.Store) { s.Cluster.Value.Hsms = s.Cluster.Value.Hsms[:1] }, "well"},
		"unresponsive HSM": {func(s *diagnosis.Store) {
			s.FullLog.Missing = &diagnosis.Missing{Code: "HsmUnavailableException"}
		}, "at risk"},
		"one HSM with an application": {func(s *diagnosis.Store) {
			s.Cluster.Value.Hsms = s.Cluster.Value.Hsms[:1]
			s.Users.Value = append(s.Users.Value, diagnosis.User{Name: "web", Role: "crypto-user", Locked: "false"})
		}, "at risk"},
	} {
		f := diagnosistest.Healthy(t).Facts()
		f.Standalone = f.Stores
		f.Stores = nil
		c.change(&f.Standalone[0])

		r := diagnosis.Diagnose(f)
		mentioned := slices.ContainsFunc(slices.Concat(r.Clusters, r.ClusterSummaries), func(c diagnosis.Check) bool {
			return c.State != diagnosis.StateWell
		})
		if r.Status != c.want || !mentioned {
			t.Errorf("%s: got %+v, want status %q", name, r, c.want)
		}
	}
}
