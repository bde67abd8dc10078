package wire_test

import (
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/api/policy"
	"keyward/internal/api/traffic"
	"keyward/internal/keywardtest/apitest"
)

func TestOverloadSparesChanges(t *testing.T) {
	w := newWorld(t)
	w.behind.Store(true)
	const exempt = 20 // calls per second; the clock stands still
	for range exempt {
		if _, err := kms.NewFromConfig(w.config()).ListKeys(t.Context(), nil); err != nil {
			t.Fatalf("a light caller: %v", err)
		}
	}

	users := iam.NewFromConfig(w.config())
	_, err := kms.NewFromConfig(w.config()).ListKeys(t.Context(), nil)
	if apitest.ErrorCode(t, err) != "ThrottlingException" || !strings.Contains(err.Error(), "the rate at which you may call KMS") {
		t.Errorf("ListKeys: %v", err)
	}
	if _, err := users.ListUsers(t.Context(), nil); apitest.ErrorCode(t, err) != "Throttling" {
		t.Errorf("ListUsers: %v", err)
	}
	w.summarize()
	if events := w.events()[exempt:]; len(events) != 1 || !strings.Contains(events[0], `"throttledByOverload":2}`) {
		t.Errorf("the events are %v", events)
	}
	if _, err := users.CreateUser(t.Context(), &iam.CreateUserInput{UserName: new("alice")}); err != nil {
		t.Errorf("a change: %v", err)
	}
	if _, err := sts.NewFromConfig(w.config()).GetSessionToken(t.Context(), nil); err != nil {
		t.Errorf("a session: %v", err)
	}
}

func TestBacklogSparesOnlyAccountsThatWriteLittle(t *testing.T) {
	for busiest, wantThrottled := range map[string]bool{"777788889999": false, account: true} {
		w := newWorld(t)
		w.behind.Store(true)
		load := traffic.Call{Caller: &policy.Caller{Account: busiest}, AuditBytes: 1 << 30}

		var err error
		for n := 0; n < 50 && err == nil; n++ { // more than a role's exempt rate
			w.traffic.Add(time.Now().Add(-time.Second), load)
			_, err = kms.NewFromConfig(w.config()).ListKeys(t.Context(), nil)
		}
		if (err != nil) != wantThrottled {
			t.Errorf("if %s writes the most: %v", busiest, err)
		}
	}
}
