package gather

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/base/arn"
	"keyward/internal/diagnosis"
)

// This file follows failed calls to changes of access keys and aliases. It needs keyward's events and counts.

// readCutoffs reads the access keys and aliases with which calls fail.
func (s *search) readCutoffs(ctx context.Context, scope arn.Scope, failed diagnosis.Fact[[]record]) (all []diagnosis.Cutoff) {
	refused := read(ctx, "cloudtrail:LookupEvents", func(ctx context.Context) ([]record, error) {
		return s.lookUp(ctx, types.LookupAttributeKeyResourceType, "Keyward::InactiveAccessKey")
	})
	if m := cmp.Or(refused.Missing, failed.Missing); m != nil {
		s.unseen = append(s.unseen, unreadCalls("calls with an inactive access key, a changed alias or a deleted KMS key", m))
	}
	for id, calls := range s.group(refused.Value, accessKeyOf) {
		all = append(all, diagnosis.Cutoff{AccessKey: id, Calls: calls, Changes: s.readAccessKeyChanges(ctx, id)})
	}
	for alias, calls := range s.group(failed.Value, func(r *record) string { return aliasOf(r, scope) }) {
		cutoff, isReused := s.reusedAlias(ctx, alias, calls)
		if !isReused {
			cutoff = s.followAlias(ctx, alias, calls)
		}
		all = append(all, cutoff)
	}
	slices.SortFunc(all, func(a, b diagnosis.Cutoff) int { return strings.Compare(a.AccessKey+a.Alias, b.AccessKey+b.Alias) })
	return slices.DeleteFunc(all, func(o diagnosis.Cutoff) bool { return len(o.Calls) == 0 })
}

// group returns the recent failures by a name, for a limited number of names. It leaves out those whose name is empty.
func (s *search) group(all []record, nameOf func(*record) string) map[string][]diagnosis.Event {
	groups, leftOut := map[string][]diagnosis.Event{}, false
	for _, r := range all {
		name := nameOf(&r)
		if name == "" || !r.FailedLately(s.now) {
			continue
		}
		if groups[name] == nil && len(groups) == failingKeys {
			leftOut = true
			continue
		}
		groups[name] = append(groups[name], r.exact())
	}
	if leftOut {
		s.miss("failed calls with additional access keys, aliases, roles or missing KMS keys")
	}
	return groups
}

// accessKeyOf returns the access key of a use of a KMS key, or of a call that applications make before one. Otherwise it returns "".
func accessKeyOf(r *record) string {
	if isUse(&r.Event) || slices.Contains([]string{"AssumeRole", "DescribeKey", "GetPublicKey"}, r.Name) {
		return r.accessKey
	}
	return ""
}

// readAccessKeyChanges also looks in us-east-1, for which many clients sign their calls of IAM.
func (s *search) readAccessKeyChanges(ctx context.Context, id string) diagnosis.Fact[[]diagnosis.Event] {
	return read(ctx, "cloudtrail:LookupEvents", func(ctx context.Context) (changes []diagnosis.Event, err error) {
		for _, region := range slices.Compact([]string{s.AWS.Region, "us-east-1"}) {
			config := s.AWS
			config.Region = region
			page, err := NewTrail(config).LookupEvents(ctx, lookupOf(types.LookupAttributeKeyResourceName, id))
			if err != nil {
				return nil, err
			}
			for _, e := range page.Events {
				if r := parseEvent(e); r.ErrorCode == "" {
					changes = append(changes, r.exact())
				}
			}
		}
		slices.SortStableFunc(changes, func(a, b diagnosis.Event) int { return b.Time.Compare(a.Time) })
		return changes, nil
	})
}

// findFailures returns the newest failed calls, if cryptographic calls have failed lately.
func (s *search) findFailures(ctx context.Context) ([]record, error) {
	if !s.failing {
		return nil, nil
	}

	all, more, err := s.findEvents(ctx, s.recentFailures())
	if more {
		s.skipped.add(diagnosis.LinkCalls, "deleted keys and changed aliases in older failed calls", "only the newest 50 were read")
	}
	return all, err
}

// aliasErrors are the errors that a change of an alias can cause.
var aliasErrors = []string{"NotFoundException", "AccessDenied", "IncorrectKeyException", "DisabledException"}

// aliasOf returns the alias in a call that may have failed because of it, or "".
func aliasOf(r *record, scope arn.Scope) string {
	var request struct{ KeyID, SourceKeyID, DestinationKeyID string }
	_ = json.Unmarshal([]byte(r.Request), &request) // there may be none
	for _, name := range []string{request.KeyID, request.SourceKeyID, request.DestinationKeyID} {
		if name = strings.TrimPrefix(name, scope.Alias("")); strings.HasPrefix(name, "alias/") && isUse(&r.Event) && slices.Contains(aliasErrors, r.ErrorCode) {
			return name
		}
	}
	return ""
}

// followAlias keeps the calls after the alias's last change whose callers have succeeded with its former key, and not with its present one.
func (s *search) followAlias(ctx context.Context, alias string, calls []diagnosis.Event) diagnosis.Cutoff {
	o := diagnosis.Cutoff{Alias: alias, Changes: s.readChanges(ctx, []string{alias}, []string{"CreateAlias", "UpdateAlias", "DeleteAlias"})}
	o.Changes.Value = slices.DeleteFunc(o.Changes.Value, func(e diagnosis.Event) bool { return !strings.Contains(e.Request, `"`+alias+`"`) })
	if o.Removal() == nil {
		return o
	}
	counts := s.countBatch(ctx, []string{o.Removal().FormerKey, cmp.Or(calls[0].Key, o.Removal().FormerKey)})
	former, present := diagnosis.FailingKey{Counts: counts[0].Value}, diagnosis.FailingKey{Counts: counts[1].Value}
	o.Calls = slices.DeleteFunc(calls, func(e diagnosis.Event) bool {
		// Old ciphertexts fail with IncorrectKeyException while new ones work.
		movedOn := e.Key != "" && e.ErrorCode != "IncorrectKeyException" && present.Worked(e.Principal, e.Name)
		return movedOn || !former.Worked(e.Principal, e.Name) || e.Time.Before(o.Changes.Value[0].Time)
	})
	return o
}
