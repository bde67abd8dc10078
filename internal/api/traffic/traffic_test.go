package traffic_test

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"keyward/internal/api/policy"
	"keyward/internal/api/traffic"
)

var user = &policy.Caller{Account: "111122223333", ARN: "arn:aws:iam::111122223333:user/app"}

func at(second int) time.Time { return time.Date(2030, 1, 1, 0, 0, second, 0, time.UTC) }

func TestOnlySustainedOverloadIsReported(t *testing.T) {
	served := traffic.Call{Caller: user}
	throttled := traffic.Call{Caller: user, Throttled: true}
	delayed := traffic.Call{Caller: user, Queued: time.Second}

	for _, test := range []struct {
		name                string
		call                traffic.Call
		rate, seconds, idle int
		want                bool
	}{
		{"busy", served, 1000, 10, 0, false},
		{"burst", throttled, 1000, 2, 0, false},
		{"a few slow calls", delayed, 20, 10, 0, false},
		{"throttling", throttled, 1000, 3, 0, true},
		{"queueing", delayed, 1000, 30, 0, true},
		{"many expensive calls", delayed, 100, 10, 0, true},
		{"key generation", traffic.Call{Caller: user, Queued: 15 * time.Second}, 1, 10, 0, true},
		{"recovered", throttled, 1000, 30, 8, false},
	} {
		var counter traffic.Counter
		for i := range test.rate * test.seconds {
			counter.Add(at(i/test.rate), test.call)
		}

		if got := counter.Overload(at(test.seconds + test.idle)); (got != nil) != test.want {
			t.Errorf("%s: got %+v", test.name, got)
		}
	}
}

func TestBusiestRoleIsFoundAmongManyCallers(t *testing.T) {
	role := &policy.Credentials{Issuer: &policy.Issuer{ARN: "role/batch"}}

	var counter traffic.Counter
	for second := range 15 {
		for i := range 2000 {
			name := strconv.Itoa(i)
			session := &policy.Caller{ARN: "assumed-role/batch/" + name, Temporary: role}
			counter.Add(at(second), traffic.Call{Caller: &policy.Caller{ARN: "user/" + name}})
			counter.Add(at(second), traffic.Call{Caller: session, Throttled: i%2 == 0})
		}
	}

	got := counter.Overload(at(15))
	want := traffic.Caller{PrincipalArn: "role/batch", Calls: 20_000, Throttled: 10_000}
	if got.Calls != 40_000 || len(got.Callers) != 10 || got.Callers[0] != want {
		t.Errorf("got %+v", got)
	}
}

func TestBusiestAccountIsTheOneThatWaits(t *testing.T) {
	var counter traffic.Counter
	for second := range 15 {
		for range 1000 {
			counter.Add(at(second), traffic.Call{Caller: user})
		}
		for role := range 100 {
			signer := &policy.Caller{Account: "444455556666", ARN: "role/" + strconv.Itoa(role)}
			counter.Add(at(second), traffic.Call{Caller: signer, Queued: time.Second, Throttled: role < 5})
		}
	}

	got := counter.Overload(at(15))
	want := traffic.Account{Account: "444455556666", Calls: 1000, Throttled: 50, Delayed: 950}
	if *got.BusiestAccount != want || got.Callers[0].Account != want.Account {
		t.Errorf("got %+v and %+v", got.BusiestAccount, got.Callers)
	}
}

func TestWritesLittle(t *testing.T) {
	var counter traffic.Counter
	write := func(second int, account string, bytes int) {
		counter.Add(at(second), traffic.Call{Caller: &policy.Caller{Account: account}, AuditBytes: bytes})
	}
	write(0, "busiest", 1000)
	write(5, "second", 600)
	write(5, "third", 400)
	write(5, "quiet", 10)

	for _, test := range []struct {
		second  int
		account string
		want    bool
	}{
		{6, "busiest", false},
		{6, "second", false},
		{6, "third", true},
		{6, "new", true},
		{11, "busiest", true},
		{11, "third", false},
		{11, "quiet", true},
	} {
		if got := counter.WritesLittle(at(test.second), test.account); got != test.want {
			t.Errorf("%+v: got %t", test, got)
		}
	}
}

func TestTotalsAreBounded(t *testing.T) {
	var counter traffic.Counter
	for n := range 10_100 {
		counter.Add(at(n), traffic.Call{Caller: &policy.Caller{Account: strconv.Itoa(n)}, AuditBytes: 3})
	}

	totals := counter.Totals()
	if len(totals) != 10_001 || !slices.Contains(totals, traffic.Total{Account: "other", Calls: 100, AuditBytes: 300}) {
		t.Errorf("%d totals", len(totals))
	}
}

func BenchmarkAdd(b *testing.B) {
	var counter traffic.Counter
	for b.Loop() {
		counter.Add(time.Now(), traffic.Call{Caller: user})
	}
}
