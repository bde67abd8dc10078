package traffic_test

import (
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

func BenchmarkAdd(b *testing.B) {
	var counter traffic.Counter
	for b.Loop() {
		counter.Add(time.Now(), traffic.Call{Caller: user})
	}
}
