package access

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/keys"
)

// UnusablePolicy explains why a key cannot get a policy.
type UnusablePolicy string

func (u UnusablePolicy) Error() string { return string(u) }

// RecoveryStatement lets an account's IAM policies allow reading and changing a key's policy.
func RecoveryStatement(account string) policy.Statement {
	return policy.Statement{
		Sid:        "KeywardPolicyReset",
		Effect:     policy.Allow,
		Principals: policy.Principals{AWS: []string{arn.Root(account)}},
		Actions:    []string{"kms:GetKeyPolicy", "kms:PutKeyPolicy"},
		Resources:  []string{"*"},
	}
}

// AddRecoveryStatement appends the RecoveryStatement to the policy of k, unless it is there already.
// It keeps k.Bound, so a new principal with the name of a deleted one gains nothing.
func (s *Service) AddRecoveryStatement(k *keys.Key) error {
	document, err := policy.Parse([]byte(k.Policy))
	if err != nil {
		return UnusablePolicy("the stored policy is invalid")
	}

	if !appendOnce(document, RecoveryStatement(k.Scope.Account)) {
		return nil
	}

	text := string(document.JSON())
	if policy.Size(text) > s.PolicyBytes {
		const tooLong = "with one more statement, the policy would exceed the limit of %d characters"
		return UnusablePolicy(fmt.Sprintf(tooLong, s.PolicyBytes))
	}

	k.Policy = text
	return nil
}

// appendOnce reports whether the document lacked the statement.
func appendOnce(document *policy.Document, added policy.Statement) bool {
	for _, statement := range document.Statements {
		if statement.Sid == added.Sid {
			added.Sid = "" // Sids should be unique
		}

		statement.Sid = added.Sid
		if reflect.DeepEqual(statement, added) {
			return false
		}
	}

	document.Statements = append(document.Statements, added)
	return true
}

// ReplacePolicy sets the policy of k after the checks of PutKeyPolicy. It omits the lockout check,
// because the caller may belong to another account.
func (s *Service) ReplacePolicy(ctx context.Context, call *operation.Call, k *keys.Key, document string) error {
	q := To("PutKeyPolicy")
	c := s.newKeyContext(ctx, call, &q, &Target{ARN: k.ARN(), Account: k.Scope.Account})

	checked, err := s.examinePolicy(c, document, k.Policy, true)
	if why, ok := errors.AsType[policyCause](err); ok {
		return UnusablePolicy(why.Error())
	}
	if rejection, ok := fault.As(err); ok && rejection.Cause == nil {
		return UnusablePolicy(rejection.Message)
	}
	if err != nil {
		return err
	}

	checked.put(k)
	return nil
}

// ReboundPolicy is a key's policy in a form that names only existing principals. PutKeyPolicy rejects
// the result of GetKeyPolicy as long as it has the unique ID of a deleted principal.
type ReboundPolicy struct {
	Document string
	// Recreated have the names of deleted principals. With Document, they take their place.
	Recreated []string
	// Removed were deleted, and have no successor.
	Removed []string
	// AllowsEnabling is set if Document lets the account enable the key, which is out of use.
	AllowsEnabling bool
}

// Rebind returns the ReboundPolicy of a key, whose stored policy must be valid.
func (s *Service) Rebind(ctx context.Context, k *keys.Key) (rebound ReboundPolicy, _ error) {
	document, err := policy.Parse([]byte(k.Policy))
	if err != nil {
		return rebound, err
	}

	successors := make(map[string]string)
	for _, name := range principalsOf(document) {
		current, isDeleted, err := s.successor(ctx, name, k.Bound[name])
		switch {
		case err != nil:
			return rebound, err
		case current == "":
			rebound.Removed = append(rebound.Removed, name)
		case isDeleted:
			rebound.Recreated = append(rebound.Recreated, name)
		}
		successors[name] = current
	}

	renamePrincipals(document, successors)
	rebound.Document = string(document.JSON())

	if k.State == types.KeyStateDisabled || k.State == types.KeyStatePendingDeletion {
		appendOnce(document, enablingStatement(k.Scope.Account))
		if text := string(document.JSON()); policy.Size(text) <= s.PolicyBytes {
			rebound.Document = text
			rebound.AllowsEnabling = true
		}
	}
	return rebound, nil
}

// enablingStatement gives no new power, because the RecoveryStatement lets the same principals add it.
func enablingStatement(account string) policy.Statement {
	statement := RecoveryStatement(account)
	statement.Sid = "KeywardEnableKey"
	statement.Actions = []string{"kms:CancelKeyDeletion", "kms:DescribeKey", "kms:EnableKey"}
	return statement
}

// successor returns the current name of a policy's principal, or "" if there is none. id is empty
// unless the name is bound.
func (s *Service) successor(ctx context.Context, name, id string) (current string, isDeleted bool, _ error) {
	if id != "" {
		if current, exists, err := s.Directory.Name(ctx, id); exists || err != nil {
			return current, false, err
		}
	}

	if _, exists, err := s.bound(ctx, name); !exists || err != nil {
		return "", true, err
	}
	return name, id != "", nil
}

// principalsOf returns the AWS principals of all statements, sorted.
func principalsOf(d *policy.Document) (names []string) {
	for _, statement := range d.Statements {
		names = append(names, statement.Principals.AWS...)
	}

	slices.Sort(names)
	return slices.Compact(names)
}

// renamePrincipals replaces each AWS principal with its new name, and removes those that have none.
func renamePrincipals(d *policy.Document, newNames map[string]string) {
	var kept []policy.Statement

	for _, statement := range d.Statements {
		var names []string
		for _, name := range statement.Principals.AWS {
			if name = newNames[name]; name != "" && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
		statement.Principals.AWS = names

		if statement.NotPrincipal && statement.Principals.Empty() { // it exempts nobody
			statement.NotPrincipal = false
			statement.Principals.Anyone = true
		}
		if !statement.Principals.Empty() {
			kept = append(kept, statement)
		}
	}
	d.Statements = kept
}
