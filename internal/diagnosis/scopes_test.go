package diagnosis_test

import (
	"errors"
	"testing"

	"keyward/internal/diagnosis"
)

func TestOtherScopesSetTheStatus(t *testing.T) {
	t.Parallel()
	store := diagnosis.ScopeSummary{UnusableKeyStores: []diagnosis.UnusableKeyStore{{Id: "cks-1"}}}
	calls := diagnosis.ScopeSummary{FailedCalls: 3}
	denied := diagnosis.Report{}.WithError(errors.New("AccessDeniedException"))

	for name, c := range map[string]struct {
		other    diagnosis.ScopeSummary
		examined diagnosis.Report
		want     string
	}{
		"failed key store":       {store, diagnosis.Report{Status: diagnosis.StateBroken}, diagnosis.StateBroken},
		"connecting key store":   {store, diagnosis.Report{Status: diagnosis.StateUnknown}, diagnosis.StateUnknown},
		"unexamined key store":   {store, denied, diagnosis.StateBroken},
		"calls of a deleted key": {calls, diagnosis.Report{Status: diagnosis.StateBroken}, diagnosis.StateBroken},
		"invalid ciphertexts":    {calls, diagnosis.Report{Status: diagnosis.StateWell}, diagnosis.StateWell},
		"unexamined calls":       {calls, denied, diagnosis.StateWell},
	} {
		c.other.Status = c.other.Judge(c.examined)
		report := diagnosis.Report{OtherScopes: []diagnosis.ScopeSummary{c.other}}

		if got := report.OverallStatus(); got != c.want {
			t.Errorf("%s: the status is %q, want %q", name, got, c.want)
		}
	}
}
