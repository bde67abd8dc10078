package diagnosis_test

import (
	"strings"
	"testing"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
)

// TestLastOnes examines each case in the cluster of a key store, and in a cluster without one.
func TestLastOnes(t *testing.T) {
	admins := func(locks ...string) (all []diagnosis.User) {
		for n, locked := range locks {
			all = append(all, diagnosis.User{Name: string(rune('a' + n)), Role: "admin", Locked: locked, Approves: true})
		}
		return append(all, diagnosis.User{Name: "shop", Role: "crypto-user", Locked: "false", Approves: true})
	}
	two := diagnosis.Rules{Quorums: map[string]int{"user": 1, "quorum": 2}}
	keys := diagnosis.Rules{Keys: []diagnosis.KeyQuorum{
		{Key: "0x1", Value: 2, Approvers: []string{"x", "y", "z"}}, {Key: "0x2", Value: 2, Approvers: []string{"x", "y"}}, {Key: "0x3", Value: 2},
	}}
	for name, c := range map[string]struct {
		users []diagnosis.User
		rules diagnosis.Rules
		want  string // the beginning of the only check
	}{
		"unknown users":  {},
		"two admins":     {users: admins("false", "false")},
		"only admin":     {users: admins("false"), want: "unknown: a is the only admin"},
		"one is locked":  {users: admins("true", "false"), want: "unknown: b is the only admin"},
		"all are locked": {users: admins("true", "inconsistent"), want: "at risk: Every admin"},
		"two of two":     {admins("false", "false"), two, "at risk: The admin quorum"},
		"a locked spare": {users: admins("false", "false", "true"), rules: two},
		"keys":           {admins("false", "false"), keys, "at risk: The quorum for key 0x2"},
	} {
		f := diagnosistest.Healthy(t).Facts()
		f.Stores[0].Users.Value, f.Stores[0].Rules.Value = c.users, c.rules
		other := diagnosis.Facts{Others: []diagnosis.OtherCluster{{ClusterID: "cluster-other", Users: c.users, Rules: c.rules}}}
		for _, facts := range []diagnosis.Facts{f, other} {
			got := ""
			for _, check := range diagnosis.Diagnose(facts).Clusters {
				got += check.State + ": " + check.Text + "\n"
			}
			if !strings.HasPrefix(got, c.want) || strings.Count(got, "\n") != min(len(c.want), 1) {
				t.Errorf("%s: %q", name, got)
			}
		}
	}
}
