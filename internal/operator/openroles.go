package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/services/identity"
)

// maxOpenRoles limits the names in a warning.
const maxOpenRoles = 10

// openRoleWarnings returns a warning for each account with roles that other customers of a shared OIDC provider may assume. Every caller gets
// that of its own account. The names of roles and other accounts appear only if the caller may list them.
func (s *PeopleService) openRoleWarnings(ctx context.Context, c *operation.Call) (all []string, err error) {
	const listRoles, listAccounts = "iam:ListRoles", SigningName + ":ListAccounts"
	allowed := s.decideActions(c, []string{listRoles, listAccounts}).Allowed
	accounts := []*identity.Account{{ID: c.Scope.Account}}
	if slices.Contains(allowed, listAccounts) {
		if accounts, err = s.Identity.Accounts(ctx); err != nil {
			return nil, err
		}
	}
	for _, a := range accounts {
		account := a.ID
		roles, issuers, err := s.openRoles(ctx, account)
		if err != nil { // one damaged record must not hide the other warnings
			s.Log.Warn("the trust policies of an account cannot be read", "account", account, "error", err)
			all = append(all, "The roles or identity providers of the account "+account+" cannot be read, so keyward cannot "+
				"check whether outsiders can assume a role. See the server log for the cause.")
			continue
		}
		if len(roles) == 0 {
			continue
		}
		which := "The doctor lists the roles for users in that account who have the permission " + listRoles
		if account == c.Scope.Account && slices.Contains(allowed, listRoles) {
			which = "Specify your organization in the trust policy of " + strings.Join(roles[:min(len(roles), maxOpenRoles)], ", ")
			if len(roles) > maxOpenRoles {
				which += " and the others"
			}
		}
		all = append(all, fmt.Sprintf("Other customers of %s may be able to assume %d role(s) of the account %s. %s (docs/access/workload-identity.md, \"Shared providers\").",
			strings.Join(issuers, " and "), len(roles), account, which))
	}
	return all, nil
}

// openRoles returns the names of an account's roles that are open to strangers, and the URLs of the providers that they trust.
func (s *PeopleService) openRoles(ctx context.Context, account string) (names, issuers []string, err error) {
	providers, err := s.Identity.Providers(ctx, account)
	var shared []string
	for _, p := range providers {
		if policy.IsSharedIssuer(p.ARN()) {
			shared = append(shared, p.ARN())
		}
	}
	if err != nil || len(shared) == 0 {
		return nil, nil, err
	}
	roles, err := s.Identity.Entities(ctx, account, identity.Role)
	for _, role := range roles {
		trust, invalid := policy.ParseTrust([]byte(role.Role.Trust))
		if invalid != nil {
			continue // nobody can assume the role
		}
		for _, f := range trust.OpenToStrangers(shared) {
			if slices.Contains(shared, f.Element) { // the tokens of a deleted provider are refused
				_, url, _ := strings.Cut(f.Element, ":oidc-provider/")
				names, issuers = append(names, role.Name), append(issuers, url)
			}
		}
	}
	slices.Sort(issuers)
	return slices.Compact(names), slices.Compact(issuers), err
}
