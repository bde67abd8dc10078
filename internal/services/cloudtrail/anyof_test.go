package cloudtrail_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/google/go-cmp/cmp"

	"keyward/internal/api/audit"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/keywardtest/must"
	trail "keyward/internal/services/cloudtrail"
)

const roleName, changeName = string(trail.KeyRoleName), string(trail.KeyChangeName)

func anyOf(conditions ...[]types.LookupAttribute) trail.Filter {
	return trail.Filter{AnyOf: conditions}
}

func asSession(role, session string) func(*audit.Event) {
	return func(e *audit.Event) {
		issuer := &policy.Issuer{Type: "Role", ARN: arn.IAM(home.Account, "role/team/"+role), UserName: role}
		e.Caller = policy.Caller{
			Type: "AssumedRole", Account: home.Account, Temporary: &policy.Credentials{Issuer: issuer},
			ARN: "arn:aws:sts::" + home.Account + ":assumed-role/" + role + "/" + session,
		}
	}
}

// TestFindAlternatives hides each event in a segment of its own, behind more calls than a page searches.
func TestFindAlternatives(t *testing.T) {
	w := newWorld(t)
	trail.SearchAtMost(w.Service, 500)

	var groups [][]*audit.Event
	add := func(name string, change func(*audit.Event)) string {
		w.now = w.now.Add(time.Second)
		e := w.event(name, change)
		groups = append(groups, []*audit.Event{e})
		return e.ID
	}
	bob := add("Decrypt", by("bob", otherKey, ""))
	user := add("Decrypt", by("ci", otherKey, ""))
	job := add("Decrypt", asSession("CI", "job"))
	add("Decrypt", asSession("other", "job"))
	deleted := add("DeleteKey", func(e *audit.Event) { asSession("CI", "cleanup")(e); e.ReadOnly = false })
	for range 50 {
		add("Encrypt", by("eve", someKey, ""))
	}
	w.pack(groups...)

	for name, c := range map[string]struct {
		filter  trail.Filter
		want    []string
		indexed bool
	}{
		"two users":    {anyOf(has("Username", "bob", "Username", "ci")), []string{user, bob}, true},
		"role":         {anyOf(has(roleName, "ci")), []string{deleted, job}, false},
		"user or role": {anyOf(has("Username", "ci", roleName, "ci")), []string{deleted, job, user}, false},
		"session":      {anyOf(has(roleName, "ci"), has("Username", "job")), []string{job}, true},
		"role changes": {anyOf(has(roleName, "ci"), has("ReadOnly", "false")), []string{deleted}, true},
		"any case":     {anyOf(has("EventName", "deletekey", changeName, "deletekey")), []string{deleted}, true},
	} {
		if got, stops := w.find(c.filter); !slices.Equal(got, c.want) || stops == 0 != c.indexed {
			t.Errorf("%s: %d stops, %s", name, stops, cmp.Diff(c.want, got))
		}
	}
}

func TestFindAlternativesInDeferredSegments(t *testing.T) {
	w := newWorld(t)
	s := w.serviceWith(func(c *trail.Config) { c.DeferIndexing = true })

	var last string
	for n := range 50 {
		last = w.keep("Decrypt", by(fmt.Sprint("user-", n), someKey, "")).ID
	}
	must.Do(t, s.CatchUp(t.Context()))

	got, _ := w.find(anyOf(has("Username", "nobody", "Username", "user-49")))
	if deferred := w.count(`SELECT count(*) FROM ` + deferredRows); deferred == 0 || !slices.Equal(got, []string{last}) {
		t.Errorf("found %v in %d deferred segments", got, deferred)
	}
}
