package diagnosis_test

import (
	"strings"
	"testing"

	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
)

// Only the changes that led to a key's present state are blamed.
func TestWhoDisabled(t *testing.T) {
	for trail, want := range map[string]string{ // the newest change is first
		"DisableKey:a EnableKey:x DisableKey:x":     "a disabled",
		"DisableKey:x DisableKey:a":                 "a disabled",
		"CancelKeyDeletion:b ScheduleKeyDeletion:a": "a scheduled",
		"EnableKey:x DisableKey:x":                  "does not show who disabled",
		"ScheduleKeyDeletion:x":                     "does not show who disabled",
		"":                                          "does not show who disabled",
	} {
		k := diagnosis.Key{Metadata: kmstypes.KeyMetadata{KeyState: kmstypes.KeyStateDisabled}}
		for change := range strings.FieldsSeq(trail) {
			name, by, _ := strings.Cut(change, ":")
			k.Changes.Value = append(k.Changes.Value, diagnosis.Event{Name: name, By: "user/" + by})
		}
		f := diagnosistest.Healthy(t).Facts()
		aboutKey(k)(t, &f)
		if got := diagnosis.Diagnose(f).KeyStores[0].Repair[0].Purpose; !strings.Contains(got, want) || strings.Contains(got, "user/x") {
			t.Errorf("%s: %s", trail, got)
		}
	}
}

func TestNoStepIsRepeated(t *testing.T) {
	for _, w := range diagnosistest.All(t) {
		k, seen := diagnosis.Diagnose(w.Facts()).KeyStores[0], map[string]bool{}
		for _, s := range k.Repair {
			if seen[s.Purpose] {
				t.Errorf("%v: %s", ids(k), s.Purpose)
			}
			seen[s.Purpose] = true
		}
	}
}

// An entry that denies is no fault of its author if another one allowed the traffic until later.
func TestWhoBlocked(t *testing.T) {
	for later, want := range map[string]string{"CreateNetworkAclEntry": "user/a set outbound rule 20", "DeleteNetworkAclEntry": "not determine which change"} {
		w := diagnosistest.Healthy(t)
		w.Entries = append(w.Entries, diagnosistest.Deny(20, true, 1024, 65535))
		f := w.Facts()
		request := `{"networkAclId":"` + f.Stores[0].Network.Value.ACLs[0].ID + `","egress":true,"ruleNumber":`
		f.Stores[0].Changes.Value = []diagnosis.Event{
			{Name: later, By: "user/b", Request: request + "10}"}, {Name: "CreateNetworkAclEntry", By: "user/a", Request: request + "20}"},
		}
		if got := diagnosis.Diagnose(f).KeyStores[0].Repair[0].Purpose; !strings.Contains(got, want) {
			t.Errorf("%s: %s", later, got)
		}
	}
}

// The revocation of another group's rule may name the cluster's group as the peer.
func TestWhoRevoked(t *testing.T) {
	w := diagnosistest.Healthy(t)
	w.Inbound = false
	f := w.Facts()
	peer := `","ipPermissions":{"items":[{"groups":{"items":[{"groupId":"` + diagnosistest.Group + `"}]}}]}}`
	f.Stores[0].Changes.Value = []diagnosis.Event{
		{Name: "RevokeSecurityGroupIngress", By: "user/b", Request: `{"groupId":"sg-other` + peer},
		{Name: "RevokeSecurityGroupIngress", By: "user/a", Request: `{"groupId":"` + diagnosistest.Group + peer},
	}
	if got := diagnosis.Diagnose(f).KeyStores[0].Repair[0].Purpose; !strings.Contains(got, "user/a revoked an inbound rule") {
		t.Error(got)
	}
}
