package policy

import (
	"slices"
	"strings"

	"keyward/internal/base/arn"
)

// A power is an action that reaches beyond the caller's account (Request.Power). Policies that were written for AWS have wildcards whose
// authors meant one account, such as the NotAction of PowerUserAccess. So a power needs more than a matching Allow.

// withholdsPower returns the kind of the principal's policies that keeps a power from it, or "".
//
// Identity policies, the permissions boundary and session policies count in this order. Each must leave the principal a full administrator,
// until one allows the action by name. So a boundary or session policy that names the action never adds it to a wildcard, and one that only
// has wildcards does not take it from an identity policy that names it.
func (e *evaluation) withholdsPower() Kind {
	if !e.Power {
		return ""
	}
	p := e.principal
	for _, layer := range []struct {
		kind     Kind
		applies  bool
		policies []*Policy
	}{
		{Identity, !p.actsAsRoot(), p.Identity},
		{Boundary, p.Boundary != nil, []*Policy{p.Boundary}},
		{Session, p.Session != nil, p.Session},
	} {
		switch {
		case !layer.applies:
		case anyAllow(layer.policies, e.allowsByName):
			return ""
		case !e.administers(layer.policies):
			return layer.kind
		}
	}
	return ""
}

func anyAllow(policies []*Policy, f func(*rule) bool) bool {
	for _, p := range policies {
		for i := range p.allows {
			if f(&p.allows[i]) {
				return true
			}
		}
	}
	return false
}

// allowsByName reports whether a rule allows the request with an action that has the service's name in full, such as "keyward:List*".
func (e *evaluation) allowsByName(r *rule) bool {
	service, _, _ := strings.Cut(e.lowerAction(), ":")
	return !r.notAction && e.applies(r, Allow) && slices.ContainsFunc(r.actions, func(a action) bool {
		return strings.HasPrefix(a.prefix, service+":") && !r.invitesWith(a) && a.covers(e)
	})
}

// invitesWith reports whether the console wrote an action of the rule, for a colleague who reads one account (invitationpolicy.js). Such
// statements are stored in installations and their backups, so they are recognized here instead of being rewritten.
func (r *rule) invitesWith(a action) bool {
	return r.from.Sid == "ReadInConsole" && a.only &&
		slices.Contains([]string{"keyward:diagnose", "keyward:explain", "keyward:find", "keyward:get", "keyward:list"}, a.prefix)
}

// allowsEverything reports whether a rule allows the request with the action "*".
func (e *evaluation) allowsEverything(r *rule) bool {
	return !r.notAction && slices.ContainsFunc(r.actions, func(a action) bool { return a.pattern == anyRun }) && e.applies(r, Allow)
}

// administration has the calls of which each can give all permissions to any user or role.
var administration = []struct{ action, resource string }{
	{"iam:AttachUserPolicy", "user/*"}, {"iam:PutUserPolicy", "user/*"}, {"iam:AttachRolePolicy", "role/*"}, {"iam:PutRolePolicy", "role/*"},
}

// administers reports whether one statement allows the request and a call of administration with the action "*", and no statement denies that
// call. "Everything except IAM" is no full administration, however it is written.
func (e *evaluation) administers(policies []*Policy) bool {
	for _, call := range administration {
		iam := newEvaluation(&Request{
			Principal: e.principal, Action: call.action, Resource: arn.IAM(e.principal.Account, call.resource),
			Context: ownResource{e.Context, e.principal.Account}, Unknown: e.Unknown, pessimistic: e.pessimistic,
		})
		iam.cost = e.cost
		allowed := anyAllow(policies, func(r *rule) bool { return iam.allowsEverything(r) && e.allowsEverything(r) }) &&
			!slices.ContainsFunc(policies, func(p *Policy) bool {
				_, denied := iam.deniedBy(p)
				return denied
			})
		if e.cost = max(e.cost, iam.cost); allowed {
			return true
		}
	}
	return false
}

// ownResource has the condition keys of a call, as if its resource belonged to the account and had no tags.
type ownResource struct {
	call    Context
	account string
}

// Lookup implements Context.
func (o ownResource) Lookup(key string) ([]string, bool) {
	switch {
	case key == "aws:resourceaccount":
		return []string{o.account}, true
	case o.call == nil || strings.HasPrefix(key, "aws:resourcetag/"):
		return nil, false
	default:
		return o.call.Lookup(key)
	}
}

// Undetermined implements Incomplete.
func (o ownResource) Undetermined(key string) bool { return isUndetermined(o.call, key) }
