//lint:file-ignore SA1019 CustomerMasterKeySpec is deprecated in AWS's model and still sent by old clients.

package access

import (
	"bytes"
	"cmp"
	"context"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/go-json-experiment/json/jsontext"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

// DefaultPolicyBytes is AWS's quota (AWS KMS Developer Guide, "Resource quotas").
const DefaultPolicyBytes = 32_768

// ramPolicyName is the name of policies that Resource Access Manager writes at AWS. No key has one here.
const ramPolicyName = "AWS_RAM"

// checkedPolicyName returns the policy name of a request.
func checkedPolicyName(name *string) (string, error) {
	switch {
	case name == nil:
		return keys.PolicyName, nil
	case *name != keys.PolicyName && *name != ramPolicyName:
		return "", exception.Invalid("Invalid policy name")
	default:
		return *name, nil
	}
}

func (s *Service) GetKeyPolicy(ctx context.Context, call *operation.Call, in *kms.GetKeyPolicyInput) (*kms.GetKeyPolicyOutput, error) {
	name, err := checkedPolicyName(in.PolicyName)
	if err != nil {
		return nil, err
	}
	k, err := s.Key(ctx, call, To("GetKeyPolicy", With(ConditionPolicyName, name)...), *in.KeyId)
	if err != nil {
		return nil, err
	}
	if name != keys.PolicyName {
		return nil, fault.New("NotFoundException", "The key %s has no policy with the name %s.", k.ARN, name)
	}
	text, err := s.shownPolicy(ctx, k)
	if err != nil {
		return nil, err
	}
	return &kms.GetKeyPolicyOutput{Policy: &text, PolicyName: aws.String(keys.PolicyName)}, nil
}

func (s *Service) ListKeyPolicies(ctx context.Context, call *operation.Call, in *kms.ListKeyPoliciesInput) (*kms.ListKeyPoliciesOutput, error) {
	if _, err := s.Key(ctx, call, To("ListKeyPolicies"), *in.KeyId); err != nil {
		return nil, err
	}
	if in.Marker != nil { // there is only one page, so no marker was ever returned
		return nil, exception.InvalidMarker
	}
	return &kms.ListKeyPoliciesOutput{PolicyNames: []string{keys.PolicyName}}, nil
}

func (s *Service) PutKeyPolicy(ctx context.Context, call *operation.Call, in *kms.PutKeyPolicyInput) (*operation.Void, error) {
	name, err := checkedPolicyName(in.PolicyName)
	if err != nil {
		return nil, err
	}
	q := To("PutKeyPolicy", append(With(ConditionPolicyName, name), BypassConditions(in.BypassPolicyLockoutSafetyCheck)...)...)
	k, err := s.Key(ctx, call, q, *in.KeyId)
	if err != nil {
		return nil, err
	}
	if name != keys.PolicyName {
		return nil, exception.Invalid("The AWS_RAM policy can only be managed by the RAM service")
	}
	// Parse the policy before the transaction, because a large one would delay other writers.
	c := s.newKeyContext(ctx, call, &q, &Target{Key: k, ARN: k.ARN, Account: k.Scope.Account})
	p, err := s.checkPolicy(c, *in.Policy, k.Policy, in.BypassPolicyLockoutSafetyCheck)
	if err != nil {
		return nil, err
	}
	_, err = s.Records.Alter(ctx, call, "PutKeyPolicy", k, func(k *keys.Key, _ *audit.Members) error {
		p.put(k)
		return nil
	})
	return nil, err
}

// shownPolicy returns a key's policy for GetKeyPolicy, in KMS's form also if an earlier release has stored it as it was put. Renamed
// principals have their new ARN and deleted ones their unique ID (AWS KMS Developer Guide, "Key policies in AWS KMS"). So the text still
// means the same principals if a client puts it again.
func (s *Service) shownPolicy(ctx context.Context, k *keys.Snapshot) (string, error) {
	changed, err := s.changedNames(ctx, k.Bound)
	if err != nil {
		return "", err
	}
	d, err := policy.Parse([]byte(k.Policy)) // k.Compiled is shared, and must not be changed
	if err != nil {
		return k.Policy, nil // its owner needs the text to repair it
	}
	d.NameRoots()
	for _, statement := range d.Statements {
		for i, name := range statement.Principals.AWS {
			statement.Principals.AWS[i] = cmp.Or(changed[name], name)
		}
	}
	shown, stored := d.JSON(), jsontext.Value(k.Policy)
	if stored.Compact() == nil && bytes.Equal(stored, shown) {
		return k.Policy, nil // AWS managed keys have AWS's whitespace
	}
	return string(shown), nil
}

// changedNames maps the ARNs of renamed and deleted principals to their current names.
func (s *Service) changedNames(ctx context.Context, bound map[string]string) (map[string]string, error) {
	if s.Directory == nil {
		return nil, nil
	}
	changed := map[string]string{}
	for name, id := range bound {
		now, there, err := s.Directory.Name(ctx, id)
		if err != nil {
			return nil, exception.Internal("looking up a principal", err)
		}
		if !there {
			now, _, _ = strings.Cut(id, ":") // for a session, return the unique ID of its role
		}
		if now != name {
			changed[name] = now
		}
	}
	return changed, nil
}

// BypassConditions returns the condition key for requests that skip the lockout check. Other requests do not have the
// key.
func BypassConditions(waived bool) []Condition {
	if !waived {
		return nil
	}
	return []Condition{{"kms:bypasspolicylockoutsafetycheck", []string{"true"}}}
}
