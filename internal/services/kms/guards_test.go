package kms_test

import (
	"context"
	"slices"
	"testing"
	"time"

	awskms "github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/keys"
)

var guardOfUsedKeys = statement("Deny", `"*"`, `["kms:DisableKey","kms:ScheduleKeyDeletion","kms:EnableKey"]`,
	`{"NumericLessThan":{"kms:TrailingDaysWithoutKeyUsage":"30"}}`)

// checkGuard checks the decisions about DisableKey and ScheduleKeyDeletion, in real calls and in explanations.
func (w *world) checkGuard(when string, k *types.KeyMetadata, want bool) {
	w.Helper()
	may, err := w.service.Access.OfCaller(w.Context(), w.call(""), *k.KeyId)
	if err != nil || slices.Contains(may.Allowed, "kms:ScheduleKeyDeletion") != want || len(may.Conditional) > 0 {
		w.Errorf("%s: the caller's actions are %+v, %v", when, may, err)
	}
	x, err := w.service.Access.Explain(w.Context(), access.Explain{Principal: allowed(admin), Action: "kms:DisableKey", Key: *k.Arn})
	if err != nil || x.Allowed != want || len(x.Findings) > 0 {
		w.Errorf("%s: the explanation is %+v, %v", when, x, err)
	}
	_, disabled := w.invoke(w.call(""), "DisableKey", &awskms.DisableKeyInput{KeyId: k.KeyId})
	w.must("EnableKey", &awskms.EnableKeyInput{KeyId: k.KeyId}) // which lacks the condition key
	_, scheduled := w.invoke(w.call(""), "ScheduleKeyDeletion", &awskms.ScheduleKeyDeletionInput{KeyId: k.KeyId})
	for _, err := range []error{disabled, scheduled} {
		if (err == nil) != want || fault.Is(err, "AccessDeniedException") == want {
			w.Errorf("%s: %v", when, err)
		}
	}
}

func TestGuardOfKeysInUse(t *testing.T) {
	const day = 24 * time.Hour
	w := newWorld(t, kms.Limits{})
	unused, used := w.keyWith(guardOfUsedKeys), w.keyWith(guardOfUsedKeys)
	w.checkGuard("new", unused, false)
	w.advance(30*day - time.Second)
	w.checkGuard("a second early", unused, false)
	w.record("Encrypt", &awskms.EncryptInput{KeyId: used.KeyId, Plaintext: []byte("x")})
	w.record("Encrypt", &awskms.EncryptInput{KeyId: unused.KeyId, Plaintext: []byte("x"), DryRun: new(true)})
	w.advance(time.Second)
	w.restart(kms.Limits{})
	w.checkGuard("never used", unused, true)
	w.checkGuard("just used", used, false)
	w.advance(30*day - time.Second)
	w.checkGuard("used 30 days ago", used, true)
}

func TestReviewKnowsThatTheGuardExpires(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	k, err := w.service.Access.KeyByID(t.Context(), home, *w.keyWith(guardOfUsedKeys).KeyId)
	if err != nil {
		t.Fatal(err)
	}
	all, err := w.service.Access.Prospects(t.Context(), allowed(admin), k, func(string) bool { return false })
	var guarded []string
	for _, p := range all {
		if p.Possible && !p.Certain {
			guarded = append(guarded, p.Action)
		}
	}
	if err != nil || !slices.Equal(guarded, []string{"kms:DisableKey", "kms:ScheduleKeyDeletion"}) {
		t.Errorf("got %+v, %v", all, err)
	}
}

// usesSince is a store that knows no uses.
type usesSince struct {
	keys.Store
	tracked time.Time
	err     error
}

func (s usesSince) LastUse(context.Context, arn.Scope, string) (keys.LastUse, time.Time, error) {
	return keys.LastUse{}, s.tracked, s.err
}

func TestUnknownUsesDoNotOpenTheGuard(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	k, unguarded, store := w.keyWith(guardOfUsedKeys), w.createKey(), w.store
	w.advance(100 * 24 * time.Hour)
	w.store = usesSince{store, w.clock(), nil}
	w.restart(kms.Limits{})
	w.checkGuard("older than tracking", k, false)

	w.store = usesSince{store, time.Time{}, errDisk}
	w.restart(kms.Limits{})
	if _, err := w.invoke(w.call(""), "DisableKey", &awskms.DisableKeyInput{KeyId: k.KeyId}); err == nil {
		t.Error("a key was disabled although its last use could not be read")
	}
	w.must("DisableKey", &awskms.DisableKeyInput{KeyId: unguarded.KeyId})
}

func TestEmptyTagsArePresent(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	k := do[awskms.CreateKeyOutput](w, "CreateKey", &awskms.CreateKeyInput{Tags: tags("hold", "")}).KeyMetadata
	for _, key := range []string{"aws:ResourceTag/hold", "aws:RequestTag/hold"} {
		for _, condition := range []string{`{"Null":{"` + key + `":"false"}}`, `{"ForAnyValue:StringLike":{"` + key + `":"*"}}`} {
			call := w.as(alice, everything, identityPolicy(statement("Deny", "", `"kms:*"`, condition)))
			if _, err := call("TagResource", &awskms.TagResourceInput{KeyId: k.KeyId, Tags: tags("hold", "")}); !fault.Is(err, "AccessDeniedException") {
				t.Errorf("%s: %v", condition, err)
			}
		}
	}
}

func TestRetireGrantHasTheConstraints(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	k := w.createKey()
	retire := func(c policy.Caller, pairs map[string]string) error {
		g := do[awskms.CreateGrantOutput](w, "CreateGrant", &awskms.CreateGrantInput{
			KeyId: k.KeyId, GranteePrincipal: &alice.ARN, RetiringPrincipal: &alice.ARN, Operations: []types.GrantOperation{"Encrypt"},
			Constraints: &types.GrantConstraints{EncryptionContextSubset: pairs},
		})
		deny := identityPolicy(statement("Deny", "", `"kms:RetireGrant"`,
			`{"StringEquals":{"kms:EncryptionContext:app":"pay","kms:GrantConstraintType":"EncryptionContextSubset"}}`))
		_, err := w.as(c, everything, deny)("RetireGrant", &awskms.RetireGrantInput{KeyId: k.Arn, GrantId: g.GrantId})
		return err
	}
	guarded, other := map[string]string{"app": "pay"}, map[string]string{"app": "shop"}
	if err := retire(alice, guarded); !fault.Is(err, "AccessDeniedException") {
		t.Errorf("a guarded grant: %v", err)
	}
	if err := retire(alice, other); err != nil {
		t.Errorf("another grant: %v", err)
	}
	outsider := policy.Caller{Type: policy.TypeUser, Account: "444455556666", ARN: "arn:aws:iam::444455556666:user/eve", PrincipalID: "AIDAEVE"}
	if a, b := retire(outsider, guarded), retire(outsider, other); a == nil || b == nil || a.Error() != b.Error() {
		t.Errorf("refusals show another account the constraints:\n%v\n%v", a, b)
	}
}
