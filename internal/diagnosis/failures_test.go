package diagnosis_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
)

// A count does not say whether the last call failed, or why. A decision without the caller's encryption context does not either.
func TestNoFailureWithoutEvent(t *testing.T) {
	f := diagnosistest.Healthy(t).Facts()
	f.Failing = []diagnosis.FailingKey{{
		ARN:    f.Scope.Key("1"),
		Counts: []diagnosis.Count{{PrincipalArn: "app", Operation: "Encrypt", Count: 1000, Refused: 1, LastTime: f.Now}},
		Rights: []diagnosis.Rights{{Principal: "app", Operation: "Encrypt", Now: diagnosis.Fact[diagnosis.Decision]{Source: "keyward:ExplainPermission"}}},
	}}
	if c := diagnosis.Diagnose(f).Clients; len(c.Failures)+len(c.Findings) > 0 || len(c.Unknown) != 1 {
		t.Errorf("%+v", c)
	}
}

func TestBusySessionsHaveNotEnded(t *testing.T) {
	f := diagnosistest.Healthy(t).Facts()
	failedCall(kmstypes.KeyStateEnabled, "KMSInternalException", "… PKCS #11 …")(t, &f)
	report := diagnosis.Diagnose(f)
	if got := report.Clients.Failures[0]; got.State != diagnosis.StateAtRisk {
		t.Errorf("%+v", got)
	}
	if got := report.KeyStores[0].Findings; len(got) != 1 || got[0].Id != "sessions-exhausted" {
		t.Errorf("findings: %+v", got)
	}
}

// lostPermission adds a refused caller. The counts show an earlier success, but no event does.
func lostPermission(t *testing.T, f *diagnosis.Facts) {
	failedCall(kmstypes.KeyStateEnabled, "AccessDenied", "…")(t, f)
	k := &f.Failing[0]
	k.Counts = []diagnosis.Count{{Operation: "Decrypt", Count: 1, Refused: 1, LastTime: f.Now}}
	k.Rights = []diagnosis.Rights{{Operation: "Decrypt", Now: diagnosis.Fact[diagnosis.Decision]{Source: "keyward:ExplainPermission"}}}
}

// Neither a new grant nor a change before a success can have taken a permission.
func TestWhoTookThePermission(t *testing.T) {
	f := diagnosistest.Healthy(t).Facts()
	lostPermission(t, &f)
	f.Failing[0].Rights[0].Changes.Value = []diagnosis.Event{
		{Name: "CreateGrant", By: "user/x", Time: f.Now}, {Name: "PutKeyPolicy", By: "user/x", Time: f.Now.Add(-25 * time.Hour)},
	}
	if got := diagnosis.Diagnose(f).KeyStores[0].Repair[0].Purpose; strings.Contains(got, "user/x") || !strings.Contains(got, "does not show who") {
		t.Error(got)
	}
}

// The events of a key do not say which role of another account called.
func TestOtherAccountIsNotCalledRootUser(t *testing.T) {
	f := diagnosistest.Healthy(t).Facts()
	failedCall(kmstypes.KeyStateDisabled, "DisabledException", "…")(t, &f)
	f.Failing[0].Uses[0].Principal = "arn:aws:iam::999999999999:root"

	failures := diagnosis.Diagnose(f).Clients.Failures
	if len(failures) != 1 || !slices.Equal(failures[0].Callers, []string{"account 999999999999"}) {
		t.Errorf("the failures are %+v", failures)
	}
}
