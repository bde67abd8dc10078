package diagnosis_test

import (
	"slices"
	"testing"
	"time"

	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
)

func deniedReturnedKey(t *testing.T, f *diagnosis.Facts) {
	failedCall(kmstypes.KeyStateEnabled, "AccessDenied", "…")(t, f)
	f.Failing[0].Uses[0].Principal = "app"
	f.Failing[0].Return = &diagnosis.KeyReturn{Time: f.Now}
}

func TestDenialAfterRestore(t *testing.T) {
	const finding, warning, routine = "finding", "warning", "routine"

	usedByOthers := func(k *diagnosis.FailingKey) {
		k.Counts = []diagnosis.Count{{PrincipalArn: "other", Operation: "Decrypt", Count: 1}}
	}

	for name, c := range map[string]struct {
		change func(*diagnosis.FailingKey)
		want   string
	}{
		"nobody has used the key": {func(*diagnosis.FailingKey) {}, finding},
		"others use the key":      {usedByOthers, warning},
		"the caller has waited for the key": {func(k *diagnosis.FailingKey) {
			usedByOthers(k)
			k.Return.Waiting = []string{"app"}
		}, finding},
		"the key was in the restored backup": {func(k *diagnosis.FailingKey) {
			k.Return = nil
			k.Restored = true
		}, warning},
		"no restore": {func(k *diagnosis.FailingKey) { k.Return = nil }, routine},
		"a Deny": {func(k *diagnosis.FailingKey) {
			k.Uses[0].ErrorMessage = "… with an explicit deny in an identity-based policy"
		}, routine},
		"allowed since": {func(k *diagnosis.FailingKey) {
			now := diagnosis.Fact[diagnosis.Decision]{Source: "test", Value: diagnosis.Decision{Allowed: true}}
			k.Rights = []diagnosis.Rights{{Principal: "app", Operation: "Decrypt", Now: now}}
		}, routine},
	} {
		f := diagnosistest.Healthy(t).Facts()
		deniedReturnedKey(t, &f)
		c.change(&f.Failing[0])
		report := diagnosis.Diagnose(f)

		got := routine
		if report.Status != diagnosis.StateWell {
			got = finding
		} else if report.AfterRestore != nil {
			got = warning
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}

		if slices.ContainsFunc(report.KeyStores[0].Repair, func(s diagnosis.Step) bool { return s.Fixable }) {
			t.Errorf("%s: --fix would give access", name)
		}
	}
}

func TestReturnIn(t *testing.T) {
	now := time.Now()
	returned := diagnosis.Event{Name: "RestoreKey", Time: now}

	for name, c := range map[string]struct {
		changes []diagnosis.Event
		want    bool
	}{
		"left behind":      {[]diagnosis.Event{{Name: "PutKeyPolicy"}, returned}, true},
		"never lost":       {nil, false},
		"deleted":          {[]diagnosis.Event{returned, {Name: "DeleteKey"}}, false},
		"material deleted": {[]diagnosis.Event{returned, {Name: "DeleteImportedKeyMaterial"}}, false},
		"long ago":         {[]diagnosis.Event{{Name: "RestoreKey", Time: now.Add(-diagnosis.RestoreWindow)}}, false},
	} {
		if got := diagnosis.ReturnIn(c.changes, now); (got != nil) != c.want {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

// A session in the caller's account cannot manage another account's key.
func TestNoCommandForKeyOfAnotherAccount(t *testing.T) {
	const foreign = "arn:aws:kms:us-east-1:999999999999:key/1"

	disabled := diagnosistest.Healthy(t).Facts()
	failedCall(kmstypes.KeyStateDisabled, "DisabledException", "…")(t, &disabled)
	disabled.Failing[0].ARN = foreign

	deleted := diagnosistest.Healthy(t).Facts()
	callToDeletedKey("app")(t, &deleted)
	deleted.DeletedKeys[0].ARN = foreign
	deleted.DeletedKeys[0].Files.Source = "test"

	for _, f := range []diagnosis.Facts{disabled, deleted} {
		report := diagnosis.Diagnose(f)
		steps := slices.Concat(report.Clients.Repair, report.KeyStores[0].Repair)

		needsSession := func(s diagnosis.Step) bool { return s.Command != "" && !s.NeedsSeal }
		if len(steps) == 0 || slices.ContainsFunc(steps, needsSession) {
			t.Errorf("the repair is %+v", steps)
		}
	}
}

func TestUnfinishedResetOfDisabledKey(t *testing.T) {
	f := diagnosistest.Healthy(t).Facts()
	failedCall("", "DisabledException", "…")(t, &f)
	f.Failing[0].Metadata.CustomKeyStoreId = nil // DescribeKey is denied
	f.Failing[0].AwaitsPolicy = true

	if steps := diagnosis.Diagnose(f).Clients.Repair; len(steps) != 1 || !steps[0].NeedsSeal {
		t.Errorf("the repair is %+v", steps)
	}
}
