package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/keys"
)

const (
	// maxAdvice limits the key policies, and the grants, that the advice names.
	maxAdvice = 20
	// maxFindings limits the conditions that the advice names for one key.
	maxFindings = 3
	// searchTimeout limits each of the two searches. It leaves time for the other warnings, for which the doctor waits five seconds.
	searchTimeout = 1500 * time.Millisecond
)

// keyAdvice searches for key policies and grants of earlier releases that AWS would refuse.
type keyAdvice struct {
	*KeyService
	call    *operation.Call
	account string // the caller's, or empty if the caller may examine all accounts
}

// keyWarnings returns the advice about key policies and grants. It searches all keys and grants, so frequent calls must not use it.
func (s *KeyService) keyWarnings(ctx context.Context, c *operation.Call) []string {
	a := keyAdvice{s, c, c.Scope.Account}
	if s.mayUse(c, operation.Resource{ARN: "*"}) {
		a.account = ""
	}
	store := s.Keys.Access.Store
	policies, policiesErr := advise(ctx, "key policies", a.account, store.KeysWithIAMConditions, a.onPolicy)
	grants, grantsErr := advise(ctx, "grants", a.account, store.ExemptGrants, a.onGrant)
	all := append(policies, grants...)
	if err := errors.Join(policiesErr, grantsErr); err != nil { // this must not hide the other warnings
		s.Log.Warn("key policies and grants cannot be compared with AWS's rules", "error", err)
		all = append(all, "Some key policies and grants could not be checked against AWS's rules. See the server log for the cause.")
	}
	return all
}

// advise returns the first warnings about the records that search finds for an account. It skips records whose key or grantee was deleted.
func advise[T any](ctx context.Context, plural, account string, search func(context.Context, string) ([]T, error),
	about func(context.Context, T) (string, error),
) (all []string, failed error) {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	records, failed := search(ctx, account)
	for _, r := range records {
		switch warning, err := about(ctx, r); {
		case ctx.Err() != nil:
			return all, ctx.Err()
		case err != nil && !errors.Is(err, fault.ErrNotFound):
			failed = err
		case warning != "" && len(all) == maxAdvice:
			return append(all, "AWS would reject more "+plural+". The doctor lists them after you have corrected these."), failed
		case warning != "":
			all = append(all, warning)
		}
	}
	return all, failed
}

// onPolicy returns the warning about a key's policy. It returns "" if the policy is sound, or if the caller may not read it.
func (a keyAdvice) onPolicy(ctx context.Context, ref keys.KeyRef) (string, error) {
	k, err := a.Keys.Access.Records.Key(ctx, ref)
	if err != nil {
		return "", err
	}
	found := k.Compiled.Document.IAMOnly("")
	if may, err := a.mayRead(ctx, "GetKeyPolicy", k); !may || len(found) == 0 {
		return "", err
	}
	var texts []string
	for _, f := range found {
		f.Sid = "" // other people's text could pose as a repair
		texts = append(texts, f.String())
	}
	texts = slices.Compact(texts)
	texts = texts[:min(len(texts), maxFindings)]
	return fmt.Sprintf("AWS would reject the policy of key %s. In %s (docs/operations/upgrading.md#policies-and-grants-that-aws-would-reject).", k.ARN, strings.Join(texts, ". In ")), nil
}

// onGrant returns the warning about a grant. It returns "" if the grant is sound, or if the caller may not read it. The grantee's IAM
// policies count only if the caller may read them.
func (a keyAdvice) onGrant(ctx context.Context, g keys.Grant) (string, error) {
	access := a.Keys.Access
	k, err := access.Records.Key(ctx, keys.KeyRef{Scope: g.Scope, ID: g.KeyID})
	if err != nil {
		return "", err
	}
	name, err := access.Grantee(ctx, &g)
	if err != nil {
		return "", err
	}
	p, err := a.candidate(ctx, name)
	if err != nil {
		return "", err
	}
	readsIAM := p.Account == a.account && len(a.decideActions(a.call, []string{"iam:GetAccountAuthorizationDetails"}).Allowed) > 0
	var ending string
	if a.account != "" && !readsIAM {
		if may, err := a.mayRead(ctx, "ListGrants", k); !may {
			return "", err
		}
		// The caller may not learn the grantee's policies, so the warning must not depend on them.
		p = p.StandIn()
		p.Identity = nil
		ending = " You cannot read those policies, so this warning stays until the grant is revoked. It can then be created again."
	}
	actions, err := access.LackingIAM(ctx, p, k, &g)
	if len(actions) == 0 {
		return "", err
	}
	return fmt.Sprintf("The grant %s lets %q use another account's key, %s. "+
		"AWS would deny this access unless the grantee's IAM policies and any permissions boundary allow %s on the "+
		"key (docs/operations/upgrading.md#policies-and-grants-that-aws-would-reject). If the grant is unwanted, deny these actions in IAM, "+
		"or have the key's owner revoke it.%s", g.ID, name, k.ARN, strings.Join(actions, ", "), ending), nil
}

// mayRead reports whether the caller may learn what an operation on a key returns.
func (a keyAdvice) mayRead(ctx context.Context, operation string, k *keys.Snapshot) (bool, error) {
	if a.account == "" {
		return true, nil
	}
	return a.Keys.Access.May(ctx, a.call, operation, k)
}
