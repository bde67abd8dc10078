package diagnosis_test

import (
	"slices"
	"strings"
	"testing"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
)

const explicitDeny = "User: u is not authorized to perform: kms:Decrypt on resource: k with an explicit deny in "

func deniedByGuardrail(t *testing.T, f *diagnosis.Facts) {
	lostPermission(t, f)
	f.Failing[0].Uses[0].ErrorMessage = explicitDeny + "a service control policy: arn:aws:organizations::1:policy/o-1/x/p-a1"
}

func TestGuardrailIsNoLock(t *testing.T) {
	type key = diagnosis.FailingKey
	says := func(message string) func(*key) {
		return func(k *key) { k.Uses[0].ErrorMessage = message }
	}

	for name, c := range map[string]struct {
		change          func(*key)
		finding, advice string
	}{
		"SCP":        {func(*key) {}, "calls-guardrail", "--policy-id p-a1"},
		"RCP at AWS": {says(explicitDeny + "a resource control policy"), "calls-guardrail", "list-policies"},
		"no allow":   {says("because no service control policy allows the kms:Decrypt action"), "calls-guardrail", ""},
		"key policy": {says(explicitDeny + "a resource-based policy"), "calls-denied", ""},

		"never worked": {func(k *key) { k.Counts = nil }, "", ""},
		"detached":     {func(k *key) { k.Rights[0].Now.Value.Allowed = true }, "", ""},
		"also locked": {
			func(k *key) { k.Lock = &diagnosis.LockedKey{DeletedPrincipals: []string{""}} }, "calls-guardrail", "",
		},
	} {
		f := diagnosistest.Healthy(t).Facts()
		deniedByGuardrail(t, &f)
		c.change(&f.Failing[0])

		store := diagnosis.Diagnose(f).KeyStores[0]
		if got := ids(store); !slices.Equal(got, strings.Fields(c.finding)) {
			t.Errorf("%s: found %q, want %q", name, got, c.finding)
		} else if c.advice != "" && !strings.Contains(store.Repair[0].Purpose, c.advice) {
			t.Errorf("%s: the advice %q lacks %q", name, store.Repair[0].Purpose, c.advice)
		}
	}
}
