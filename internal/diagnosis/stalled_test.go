package diagnosis_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
	"keyward/internal/services/cloudhsm"
)

func stallHsm(_ *testing.T, f *diagnosis.Facts) {
	h := &f.Stores[0].Cluster.Value.Hsms[0]
	h.State = hsmtypes.HsmStateDegraded
	h.StateMessage = aws.String(cloudhsm.MessageStalled)
}

func TestStalledHsmIsRestartedFirst(t *testing.T) {
	for name, effect := range map[string]func(*testing.T, *diagnosis.Facts){
		"keys work":        func(*testing.T, *diagnosis.Facts) {},
		"keys fail":        failedUse("KMSInvalidStateException", "…"),
		"connection fails": failedConnection(kmstypes.ConnectionErrorCodeTypeInternalError),
	} {
		f := diagnosistest.Healthy(t).Facts()
		stallHsm(t, &f)
		effect(t, &f)
		id := *f.Stores[0].Cluster.Value.Hsms[0].HsmId

		k := diagnosis.Diagnose(f).KeyStores[0]
		if len(k.Findings) != 1 || !strings.Contains(k.Findings[0].Sentence, id) {
			t.Errorf("%s: the findings do not name only %s: %+v", name, id, k.Findings)
		}

		resets := func(s diagnosis.Step) bool { return strings.Contains(s.Purpose+s.Command, "reset-password") }
		first := k.Repair[0] // with Waits, the doctor and the console would not ask anybody to run it
		if !strings.HasPrefix(first.Command, "pkill") || first.Waits || slices.ContainsFunc(k.Repair, resets) {
			t.Errorf("%s: the repair is %+v", name, k.Repair)
		}

		if len(f.Stores[0].Condition().Obstacles) == 0 {
			t.Errorf("%s: a repair may disconnect the key store, although no login can succeed", name)
		}
	}
}

func TestRestartKillsOnlyTheHsm(t *testing.T) {
	f := diagnosistest.Healthy(t).Facts()
	stallHsm(t, &f)
	id := *f.Stores[0].Cluster.Value.Hsms[0].HsmId

	command := diagnosis.Diagnose(f).KeyStores[0].Repair[0].Command
	pattern := regexp.MustCompile(strings.Split(command, "'")[1])

	for process, want := range map[string]bool{
		"/usr/bin/keyward hsm " + id:                    true,
		"/opt/my tools/keyward-amd64 hsm " + id + " -v": true,
		"/usr/bin/keyward hsm hsm-another":              false,
		"keyward wait hsm " + id:                        false,
		"keyward admin hsm-audit --hsm " + id:           false,
		"sh -c " + command:                              false,
	} {
		if got := pattern.MatchString(process); got != want {
			t.Errorf("%s matches %q: %t", command, process, got)
		}
	}
}

func TestStalledHsmWithoutKeyStore(t *testing.T) {
	f := diagnosistest.Healthy(t).Facts()
	stallHsm(t, &f)
	f.Standalone, f.Stores = f.Stores, nil

	checks := diagnosis.Diagnose(f).Clusters
	at := slices.IndexFunc(checks, func(c diagnosis.Check) bool { return c.Code == diagnosis.CodeStalledHsm })
	if at < 0 || !strings.HasPrefix(checks[at].Repair[0].Command, "pkill") {
		t.Errorf("no check restarts the HSM: %+v", checks)
	}
}
