package storagetest

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/audit"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/kms/keys"
)

// kmsEventTests test the part of a keys.Store that uses events.
var kmsEventTests = []test[engine[keys.Store]]{
	{"change and event are kept together", changeAndEvent},
	{"further events are kept with the change", furtherEvents},
	{"last uses", lastUses},
	{"concurrent uses", concurrentUses},
	{"uses of a key from a backup", usesAfterReturn},
}

// use returns the event of a call that used keys, the given number of seconds after instant.
func use(operation string, second int, all ...*keys.Key) *audit.Event {
	e := &audit.Event{
		ID: fmt.Sprint("event-", operation, second), RequestID: fmt.Sprint("request-", second), Name: operation,
		Time: instant.Add(time.Duration(second) * time.Second),
	}
	for _, k := range all {
		e.Used = append(e.Used, audit.Use{Scope: k.Scope, KeyID: k.ID})
	}
	return e
}

func record(t *testing.T, e engine[keys.Store], events ...*audit.Event) {
	t.Helper()
	for _, event := range events {
		must.Do(t, e.db.Record(t.Context(), event))
	}
}

// lastUse checks the stored last use of a key.
func lastUse(t *testing.T, e engine[keys.Store], k *keys.Key, want keys.LastUse) {
	t.Helper()
	got, tracked, err := e.Store.LastUse(t.Context(), k.Scope, k.ID)
	if err != nil || !tracked.IsZero() {
		t.Fatal(err, tracked)
	}
	wantEqual(t, want, got)
}

func seen(operation string, second int) keys.LastUse {
	e := use(operation, second)
	return keys.LastUse{
		Operation: types.KeyLastUsageTrackingOperation(operation), Time: e.Time, EventID: e.ID, RequestID: e.RequestID,
	}
}

func lastUses(t *testing.T, e engine[keys.Store]) {
	a, b, c := newKey(here), newKey(here), newKey(there)
	c.ID, c.PrimaryRegion = a.ID, here.Region // a related key with the same ID has its own last use
	insert(t, e.Store, a, b, c)
	refused := use("Encrypt", 9, a)
	refused.ErrorCode = "DisabledException"
	record(t, e, use("Encrypt", 1, a), use("ReEncrypt", 2, a, b), use("Sign", 1, b), refused, use("ListKeys", 9))
	lastUse(t, e, a, seen("ReEncrypt", 2))
	lastUse(t, e, b, seen("ReEncrypt", 2))
	lastUse(t, e, c, keys.LastUse{})
	record(t, e, use("Decrypt", 2, a))
	lastUse(t, e, a, seen("Decrypt", 2))

	change(t, e.Store, func(tx keys.Tx) error { return tx.DeleteKey(a) })
	lastUse(t, e, a, keys.LastUse{})
	gone := use("Encrypt", 3, a, b) // a was deleted during the call
	record(t, e, gone)
	lastUse(t, e, a, keys.LastUse{})
	lastUse(t, e, b, seen("Encrypt", 3))
	if events := EventIDs(t, e.db); events[len(events)-1] != gone.ID {
		t.Errorf("the event of a deleted key's use is lost: %v", events)
	}
	a.Created = gone.Time.Add(time.Second)
	insert(t, e.Store, a)
	lastUse(t, e, a, keys.LastUse{})
}

func usesAfterReturn(t *testing.T, e engine[keys.Store]) {
	k, returned := newKey(here), instant.Add(time.Second)
	change(t, e.Store, func(tx keys.Tx) error { return tx.ReinstateKey(k, returned) })

	last, tracked, err := e.Store.LastUse(t.Context(), k.Scope, k.ID)
	if err != nil || last != (keys.LastUse{}) || !tracked.Equal(returned) {
		t.Errorf("got %+v, tracked since %v: %v", last, tracked, err)
	}
	all := must.Value(e.Store.LastUses(t.Context(), k.Scope, []string{k.ID}))(t)
	wantEqual(t, keys.LastUse{Time: returned}, all[k.ID])

	record(t, e, use("Encrypt", 2, k))
	last, _, err = e.Store.LastUse(t.Context(), k.Scope, k.ID)
	must.Do(t, err)
	wantEqual(t, seen("Encrypt", 2), last)
}

// concurrentUses records uses of several keys concurrently, and checks the last use of each.
func concurrentUses(t *testing.T, e engine[keys.Store]) {
	const n, calls = 8, 25
	all := make([]*keys.Key, n)
	for i := range all {
		all[i] = newKey(here)
	}
	insert(t, e.Store, all...)
	var running sync.WaitGroup
	for second := range calls {
		for _, k := range all {
			running.Go(func() {
				wantError(t, "recording a use", e.db.Record(t.Context(), use("Encrypt", second, k)), nil)
			})
		}
	}
	running.Wait()
	for _, k := range all {
		lastUse(t, e, k, seen("Encrypt", calls-1))
	}
}
