package signinadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/iam"

	"keyward/internal/api/policy"
	"keyward/internal/operator"
	"keyward/internal/services/identity/signin"
)

// ErrNotFound is returned if there is nothing to remove. A misspelled name must not look like a success.
var ErrNotFound = errors.New("nothing was removed")

// RemoveGroups takes all roles from groups of a provider.
func (a *Account) RemoveGroups(ctx context.Context, issuer string, groups []string) error {
	p, _, err := a.provider(ctx, issuer)
	if err != nil {
		return err
	}
	roles, err := a.roles(ctx, p)
	if err != nil {
		return err
	}
	for _, group := range groups {
		if !slices.ContainsFunc(roles, func(r role) bool { return slices.Contains(r.Groups(), group) }) {
			return fmt.Errorf("%w: the group %q of %s has no role", ErrNotFound, group, issuer)
		}
	}
	for _, r := range roles {
		if kept := slices.DeleteFunc(r.Groups(), func(group string) bool { return slices.Contains(groups, group) }); len(kept) < len(r.Groups()) {
			err = errors.Join(err, a.setGroups(ctx, &r, kept))
		}
	}
	return err
}

// Remove ends the sign-in through a provider. Roles stay, because key policies may name them. So does a provider that has other uses.
func (a *Account) Remove(ctx context.Context, issuer string) error {
	p, exists, err := a.provider(ctx, issuer)
	if err != nil {
		return err
	}
	roles, err := a.roles(ctx, p)
	if err != nil {
		return err
	}
	s, _ := signin.SettingsOf(p)
	if s.Client == "" && !slices.ContainsFunc(roles, func(r role) bool { return len(r.Groups()) > 0 }) {
		return fmt.Errorf("%w: %s is not a sign-in provider", ErrNotFound, issuer)
	}
	// The provider goes first: then nobody can sign in, even if a role cannot be changed.
	switch {
	case !exists:
	case slices.Equal(p.Clients, []string{s.Client}) && !slices.ContainsFunc(roles, func(r role) bool { return r.HasOther(policy.Allow) || r.HasOther(policy.Deny) }):
		if _, err := a.iam.DeleteOpenIDConnectProvider(ctx, &iam.DeleteOpenIDConnectProviderInput{OpenIDConnectProviderArn: new(p.ARN())}); err != nil {
			return failed("deleting the provider "+issuer, err)
		}
		a.say("Deleted the provider %s.", issuer)
	default:
		if s.URL != "" {
			if err := a.operator.Call(ctx, "DeleteSignInClient", &operator.DeleteSignInClientInput{ProviderId: &p.URL}, nil); err != nil {
				return failed("deleting the client "+s.Client, err)
			}
		}
		in := &iam.UntagOpenIDConnectProviderInput{OpenIDConnectProviderArn: new(p.ARN())}
		for _, t := range s.Tags() {
			in.TagKeys = append(in.TagKeys, t.Key)
		}
		if _, err := a.iam.UntagOpenIDConnectProvider(ctx, in); err != nil {
			return failed("removing the tags of the provider "+issuer, err)
		}
		a.say("Disabled sign-in through %s. IAM keeps the provider for its other clients and roles.", issuer)
	}
	for _, r := range roles {
		err = errors.Join(err, a.setGroups(ctx, &r, nil))
	}
	return err
}
