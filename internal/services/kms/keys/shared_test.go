package keys

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/google/uuid"

	"keyward/internal/base/arn"
	"keyward/internal/keywardtest/wait"
)

func prepared(t *testing.T, all *Records, bound map[string]string) *Snapshot {
	t.Helper()
	s, err := all.Prepare(&Key{
		Scope: arn.Scope{Account: "111122223333", Region: "us-east-1"}, ID: uuid.NewString(), Spec: types.KeySpecHmac256, State: types.KeyStateEnabled,
		Policy: DefaultPolicy("111122223333"), Bound: bound,
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Keys with equal policies share the compiled one, unless its principals are others. The cache counts it once, until no key has it.
func TestEqualPoliciesAreShared(t *testing.T) {
	all := NewRecords(nil, nil, nil)
	first, second := prepared(t, all, nil), prepared(t, all, nil)
	alice, bob := prepared(t, all, map[string]string{"arn:aws:iam::111122223333:user/a": "AIDA1"}), prepared(t, all, map[string]string{"arn:aws:iam::111122223333:user/a": "AIDA2"})
	if first.Compiled != second.Compiled || alice.Compiled == first.Compiled || alice.Compiled == bob.Compiled {
		t.Errorf("compiled policies %p, %p; with principals %p, %p", first.Compiled, second.Compiled, alice.Compiled, bob.Compiled)
	}
	for _, s := range []*Snapshot{first, second} {
		_, generation, _ := all.keys.Get(s.Ref())
		all.keys.Put(s.Ref(), s, generation)
	}
	once := first.weight() + second.weight()
	if all.keys.size() <= once || all.keys.size() >= once+2*compiledShare*int64(len(first.Policy)) {
		t.Errorf("two keys and their policy have %d bytes, the keys alone %d", all.keys.size(), once)
	}
	all.keys.Forget(first.Ref())
	if all.keys.size() <= second.weight() {
		t.Error("the policy is not counted although a key has it")
	}
	all.keys.Forget(second.Ref())
	if all.keys.size() != 0 {
		t.Errorf("an empty cache has %d bytes", all.keys.size())
	}
}

// Policies that no key has any more are garbage.
func TestUnusedPoliciesAreForgotten(t *testing.T) {
	all := NewRecords(nil, nil, nil)
	for n := range 100 {
		prepared(t, all, map[string]string{"arn:aws:iam::111122223333:user/a": fmt.Sprint("AIDA", n)})
	}
	left := func() int {
		all.pool.mu.Lock()
		defer all.pool.mu.Unlock()
		return len(all.pool.all)
	}
	if !wait.Poll(time.Minute, func() bool { runtime.GC(); return left() == 0 }) {
		wait.Timeout(t, "%d of 100 policies are left", left())
	}
}
