// Package accessreview finds out who can use a KMS key. Package policy makes each decision.
//
// A report has subjects, such as a role or another account, and each subject stands for many callers:
// a role for its sessions, an account for its users and roles. Every caller belongs to a subject. A
// subject is listed if any of its callers may have access, and is conditional unless all of them have.
//
// The policies and tags of other accounts are not for a key's owner to see, so a review assumes that
// those accounts allow everything, and that no SCP binds them. Session policies only ever take access
// away, and are ignored.
package accessreview

import (
	"context"
	"errors"
	"slices"

	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
	"keyward/internal/services/kms/access"
)

// Review caches users and roles, so it serves only one call.
type Review struct {
	access   *access.Service
	identity *identity.Service

	accounts   map[string]*account
	principals map[string]*policy.Principal // by ARN or unique ID; nil for a name that is no principal
	taggable   map[string]bool              // by role ID, see mayTagSessions
	issuers    map[string]bool              // see hasIssued; nil until it is needed
}

// New returns a Review for one goroutine.
func New(keys *access.Service, identities *identity.Service) *Review {
	return &Review{
		access:     keys,
		identity:   identities,
		accounts:   map[string]*account{},
		principals: map[string]*policy.Principal{},
		taggable:   map[string]bool{},
	}
}

// account has the principals of an account that owns a key.
type account struct {
	names []string                    // the ARNs of its root user, users and roles
	byID  map[string]*identity.Entity // its users and roles
}

func (r *Review) account(ctx context.Context, id string) (*account, error) {
	if a, ok := r.accounts[id]; ok {
		return a, nil
	}

	a := &account{names: []string{arn.Root(id)}, byID: map[string]*identity.Entity{}}
	for _, kind := range []identity.Kind{identity.User, identity.Role} {
		entities, err := r.identity.Entities(ctx, id, kind)
		if err != nil {
			return nil, err
		}
		for _, entity := range entities {
			a.names = append(a.names, entity.ARN())
			a.byID[entity.ID] = entity
		}
	}

	r.accounts[id] = a
	return a, nil
}

// principal returns the principal with an ARN or unique ID, or nil if it does not exist.
func (r *Review) principal(ctx context.Context, name string) (*policy.Principal, error) {
	if p, ok := r.principals[name]; ok {
		return p, nil
	}

	p, err := r.readPrincipal(ctx, name)
	if errors.Is(err, fault.ErrNotFound) {
		p = nil
	} else if err != nil {
		return nil, err
	}

	r.principals[name] = p
	return p, nil
}

func (r *Review) readPrincipal(ctx context.Context, name string) (_ *policy.Principal, err error) {
	if !arn.Is(name) {
		if name, err = identity.FindName(ctx, r.identity, name); err != nil {
			return nil, err
		}
	}
	return r.identity.PrincipalNamed(ctx, name)
}

// mayTagSessions reports whether sessions of a role can have other tags than the role.
func (r *Review) mayTagSessions(ctx context.Context, role *identity.Entity) bool {
	may, ok := r.taggable[role.ID]
	if !ok {
		trust, err := policy.Compile(policy.Trust, role.Name, []byte(role.Role.Trust), nil)
		may = err != nil || trust.MayAllow("sts:TagSession") || r.hasIssued(ctx, role.ID)
		r.taggable[role.ID] = may
	}
	return may
}

// mayFederate reports whether a user or root user can have federated users.
func (r *Review) mayFederate(ctx context.Context, user *policy.Principal) bool {
	allows := func(p *policy.Policy) bool { return p.MayAllow("sts:GetFederationToken") }
	return user.Type == policy.TypeRoot ||
		slices.ContainsFunc(user.Identity, allows) ||
		r.hasIssued(ctx, user.PrincipalID)
}

// hasIssued reports whether a role may have sessions with tags, or a user federated users. They
// outlive the permission to open them.
func (r *Review) hasIssued(ctx context.Context, id string) bool {
	if r.issuers == nil {
		ids, err := r.identity.SessionIssuers(ctx)
		if err != nil {
			r.access.Log.Warn("an access report cannot read sessions, and assumes any", "error", err)
			return true
		}

		r.issuers = make(map[string]bool, len(ids))
		for _, issuer := range ids {
			r.issuers[issuer] = true
		}
	}
	return r.issuers[id]
}
