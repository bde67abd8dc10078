package operator

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/base/quota"
	"keyward/internal/services/identity/iam"
)

// RehearseIamCallsInput has the steps of a change. The call fails with the error of the first step that
// would fail, and changes nothing.
type RehearseIamCallsInput struct {
	Calls  []iam.Step
	KeyIds []string // KMS keys that are to be used with the access key that a step creates
}

// RehearseIamCallsOutput has an element for each of KeyIds, if a step creates an access key.
type RehearseIamCallsOutput struct{ Keys []AllowedOnKey }

// AllowedOnKey has the actions that policies allow on a KMS key, such as "kms:Encrypt".
type AllowedOnKey struct {
	KeyId   string
	Allowed []string
}

// rehearsalRate counts the steps and keys of a user or role. A rehearsal occupies the database for all of
// its steps, and even permission for one's own access keys is enough to start one.
var rehearsalRate = quota.Rate{PerSecond: 100, Burst: 2000}

const maxRehearsers = 20_000

// rehearseIamCalls reveals only what the caller could find out by making the calls.
func (s *PeopleService) rehearseIamCalls(
	ctx context.Context, c *operation.Call, in *RehearseIamCallsInput,
) (*RehearseIamCallsOutput, error) {
	if !s.rehearsals.Take(operation.OwnerOf(&c.Caller), len(in.Calls)+len(in.KeyIds), rehearsalRate, time.Now()) {
		return nil, fault.New("ThrottlingException", "Rate exceeded")
	}
	c.Event.Request.Add("calls", operation.Each(in.Calls, describeStep))

	created, err := iam.Rehearse(ctx, s.Identity, c, in.Calls)
	out := &RehearseIamCallsOutput{Keys: []AllowedOnKey{}}
	if err != nil || created == nil {
		return out, err
	}

	event := *c.Event
	asCreated := &operation.Call{Scope: c.Scope, Caller: created.Caller, Principal: created, Time: c.Time, Event: &event}

	for _, id := range in.KeyIds {
		may, err := s.Keys.Access.OfCaller(ctx, asCreated, id)
		if err != nil {
			return nil, err
		}
		out.Keys = append(out.Keys, AllowedOnKey{KeyId: id, Allowed: may.Allowed})
	}
	return out, nil
}

// describeStep returns a step's operation and targets for the audit log. The input is not validated yet.
func describeStep(s iam.Step) string {
	const maxLength = 256

	var in struct{ UserName, RoleName, GroupName, PolicyName, PolicyArn string }
	_ = json.Unmarshal([]byte(*s.Input), &in) // the rehearsal rejects malformed input

	words := []string{*s.Operation, in.UserName, in.RoleName, in.GroupName, in.PolicyName, in.PolicyArn}
	text := strings.Join(strings.Fields(strings.Join(words, " ")), " ")
	return strings.ToValidUTF8(text[:min(len(text), maxLength)], "")
}
