package gather

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/smithy-go"

	"keyward/internal/base/arn"
	"keyward/internal/diagnosis"
	"keyward/internal/services/kms/access"
)

// LockedKeys searches for keys that nobody can manage, or examines only the key with a name. It may
// read all key policies, so it is not part of Facts, which the console calls often. On AWS, the fact
// is not read.
func LockedKeys(ctx context.Context, account aws.Config, name string) diagnosis.Fact[diagnosis.LockedKeyList] {
	var in struct{ KeyId *string }
	if name != "" {
		in.KeyId = &name
	}

	g := &gatherer{Config: Config{AWS: account}}
	found := callKeyward[diagnosis.LockedKeyList](ctx, g, "ListLockedKeys", &in)

	switch {
	case found.Missing == nil:
	case unsupported(found):
		found.Missing.Why = notSupported
	case found.Missing.Denied:
		found.Missing.Why = "this requires kms:ListKeys and iam:GetAccountAuthorizationDetails"
	}
	return found
}

// readLock returns nil unless the key with an ID, ARN or alias is known to be locked.
func (g *gatherer) readLock(ctx context.Context, name string) *diagnosis.LockedKey {
	found := LockedKeys(ctx, g.AWS, name).Value.Keys

	// Replicas share their ID.
	at := slices.IndexFunc(found, func(k diagnosis.LockedKey) bool {
		key, err := arn.Parse(k.KeyArn)
		return err == nil && (arn.Is(name) || key.Region == g.AWS.Region)
	})
	if at < 0 {
		return nil
	}
	return &found[at]
}

// policyChanges are the names of the events that awaitsPolicy needs.
var policyChanges = []string{"ResetKeyPolicy", "PutKeyPolicy"}

// awaitsPolicy returns the value for FailingKey.AwaitsPolicy. A reset with --policy has no second step.
func awaitsPolicy(changes []diagnosis.Event) bool {
	at := slices.IndexFunc(changes, func(e diagnosis.Event) bool { return slices.Contains(policyChanges, e.Name) })
	return at >= 0 && changes[at].Name == "ResetKeyPolicy" &&
		strings.Contains(changes[at].Request, access.RecoveryStatement("").Sid)
}

// readLockedSubject handles the error of describing the key that a diagnosis is about. It reports
// whether that key is locked, and then reads the facts about it.
func (g *gatherer) readLockedSubject(ctx context.Context, f *diagnosis.Facts, name string, err error) bool {
	if denial, ok := errors.AsType[smithy.APIError](err); !ok || !isDenied(denial.ErrorCode()) {
		return false
	}
	lock := g.readLock(ctx, name)
	if lock == nil {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()

	g.now = g.readClock(ctx)
	f.Now = g.now
	f.Scope.Account = g.account(ctx)

	s := &search{gatherer: g, key: lock.KeyArn}
	filter := s.recentFailures().with(types.LookupAttributeKeyResourceName, lock.KeyArn)
	filter.OnlyCryptographic = true

	failed, _, err := s.findEvents(ctx, filter)
	if err != nil {
		why := missing("cloudtrail:LookupEvents", err)
		s.unseen = append(s.unseen, unreadCalls("whether client requests are failing", why))
	}

	s.suspectUncounted(failed)
	f.Failing = s.examine(ctx, nil, nil)
	f.LockedSubject = lock.KeyArn
	f.UnseenCalls = s.unseen
	return true
}

// suspectUncounted adds the keys of recent failures. Call counts do not reveal a key that the caller
// may not describe, such as one whose policy names only a deleted role.
func (s *search) suspectUncounted(failed []record) {
	counted := slices.Clone(s.suspects)

	for _, r := range failed {
		isCounted := slices.ContainsFunc(counted, func(k diagnosis.FailingKey) bool { return k.ARN == r.Key })
		if isCounted || r.Key == "" || r.ErrorCode == "NotFoundException" {
			continue
		}

		if isUse(&r.Event) && r.FailedLately(s.now) {
			s.suspect(r.Key, nil)
			s.sample = append(s.sample, r) // other calls may fill the page of the key's events
		}
	}
}
