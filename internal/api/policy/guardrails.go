package policy

import "strings"

// Guardrails are the service control policies (SCPs) and resource control policies (RCPs) of the whole
// organization. They only take permissions away. Values are shared and never modified.
//
// The rules are those of the AWS Organizations User Guide, "SCP evaluation" and "RCP evaluation".
type Guardrails struct {
	// Management is the management account. No SCP binds its principals, and no RCP its resources.
	Management string
	Test       GuardrailTest

	Root     Level
	Accounts map[string]Level

	onlyResources bool // see OnResources
}

// GuardrailTest lets the guardrails that are attached directly to the management account bind it,
// because the applications under test run there. At AWS, they have no effect.
type GuardrailTest struct {
	Enabled bool
	// SetupAgent is part of the user agent of keyward's own calls, such as those for a seed file.
	SetupAgent string
}

// OnResources returns the guardrails that bind a request whoever makes it. g may be nil.
func (g *Guardrails) OnResources() *Guardrails {
	if g == nil {
		return nil
	}

	some := *g
	some.onlyResources = true
	return &some
}

// Level has the guardrails that are attached to the root or to an account.
type Level struct {
	// SCPs must allow a request, and not deny it. Without any, the level allows everything.
	SCPs []*Policy
	// RCPs must not deny a request.
	RCPs []*Policy
	// Closed is set for an account whose keys and roles nobody can use.
	Closed bool
}

// Levels returns the guardrails that bind an account: the root's, and then its own. g may be nil.
func (g *Guardrails) Levels(account string) (all [2]Level) {
	switch {
	case g == nil:
		return all
	case account != g.Management:
		return [2]Level{g.Root, g.Accounts[account]}
	case g.Test.Enabled:
		return [2]Level{1: g.Accounts[account]}
	default:
		return all
	}
}

// IsClosed reports whether an account is closed. g may be nil.
func (g *Guardrails) IsClosed(account string) bool { return g.Levels(account)[1].Closed }

// IsGuardrail reports whether policies of the kind belong to the organization.
func (k Kind) IsGuardrail() bool { return k == ServiceControl || k == ResourceControl }

// DeniesEverything returns a stand-in for a guardrail that cannot be read.
func DeniesEverything(kind Kind, name string) *Policy {
	return &Policy{Kind: kind, Name: name, Document: &Document{}, denies: []rule{{
		from:      Source{Kind: kind, Policy: name},
		actions:   []action{newAction("*")},
		resources: []target{newTarget("*", false)},
	}}}
}

// principalLevels returns the levels whose SCPs bind the principal. Services and web identities belong
// to no account.
func (e *evaluation) principalLevels() (none [2]Level) {
	g := e.principal.Guardrails
	if g == nil || g.onlyResources || e.principal.withoutIAMPolicies() {
		return none
	}
	return e.levels(e.principal.Account)
}

// levels is like Guardrails.Levels. In a GuardrailTest, it leaves out what would keep testers from
// setting up a test, moving the clock or detaching a guardrail.
func (e *evaluation) levels(account string) (none [2]Level) {
	g := e.principal.Guardrails
	if g == nil || !g.Test.Enabled || account != g.Management || e.principal.Account != account {
		return g.Levels(account)
	}

	if hasPrefixFold(e.Action, "keyward:") || hasPrefixFold(e.Action, "organizations:") {
		return none
	}
	if e.Context != nil {
		agent, _ := e.Context.Lookup("aws:useragent")
		if len(agent) > 0 && strings.Contains(agent[0], g.Test.SetupAgent) {
			return none
		}
	}
	return g.Levels(account)
}

// resourceLevels returns the levels whose RCPs bind the request. Of keyward's services, only KMS and STS
// support RCPs (AWS KMS Developer Guide, "Resource control policies in AWS KMS"). An action without a
// resource is bound by the RCPs of the caller's account: AWS's sample RCPs deny kms:CreateKey that way.
func (e *evaluation) resourceLevels() (none [2]Level) {
	supported := hasPrefixFold(e.Action, "kms:") || hasPrefixFold(e.Action, "sts:")
	resolved := e.Resource == "*" || strings.HasPrefix(e.Resource, "arn:")
	if !supported || !resolved || e.Action == retireGrant || e.AWSManaged {
		return none
	}

	if e.foreign {
		return e.levels(e.Account)
	}
	return e.levels(e.principal.Account)
}

// guardrailDenial returns the refusal by an explicit deny in a guardrail, or by a closed account.
func (e *evaluation) guardrailDenial() (_ Decision, denied bool) {
	if e.principal.Guardrails == nil {
		return Decision{}, false
	}

	if e.principal.Guardrails.IsClosed(e.Account) || e.principalLevels()[1].Closed {
		return e.refuse(ClosedAccount, Source{Kind: e.resourceKind()}), true
	}

	for _, level := range e.principalLevels() {
		if by, denied := e.deniedByAny(level.SCPs); denied {
			return e.refuse(ExplicitDeny, by), true
		}
	}
	for _, level := range e.resourceLevels() {
		if by, denied := e.deniedByAny(level.RCPs); denied {
			return e.refuse(ExplicitDeny, by), true
		}
	}
	return Decision{}, false
}

// withinSCPs reports whether an SCP allows the request at every level.
func (e *evaluation) withinSCPs() bool {
	if e.principal.Guardrails == nil {
		return true
	}

	for _, level := range e.principalLevels() {
		if _, allowed := e.allowed(level.SCPs); !allowed && len(level.SCPs) > 0 {
			return false
		}
	}
	return true
}

// guardrailChecks returns the part of Checks for each level that has guardrails.
func (e *evaluation) guardrailChecks() (all []Check) {
	for _, level := range e.principalLevels() {
		if len(level.SCPs) > 0 {
			all = append(all, e.check(ServiceControl, true, level.SCPs...))
		}
	}
	for _, level := range e.resourceLevels() {
		if len(level.RCPs) > 0 {
			all = append(all, e.check(ResourceControl, false, level.RCPs...))
		}
	}
	return all
}

// checkSCP checks a statement. Since September 2025, SCPs have the whole language of identity policies
// (AWS Organizations User Guide, "SCP syntax").
func checkSCP(s *Statement, has func(string) bool) error {
	if err := checkIdentity(s, has); err != nil {
		return err
	}

	if !has("Resource") && !has("NotResource") {
		s.Resources = []string{"*"}
	}
	return nil
}

// checkRCP checks a statement (AWS Organizations User Guide, "RCP syntax").
func checkRCP(s *Statement, _ func(string) bool) error {
	switch {
	case s.Effect != Deny:
		return malformed("The effect in a resource control policy must be Deny.")
	case !s.Principals.Anyone || s.NotPrincipal:
		return malformed(`Each statement of a resource control policy must have "Principal": "*".`)
	case s.NotAction:
		return malformed("A resource control policy cannot have NotAction.")
	}

	for _, a := range s.Actions {
		if a == "*" {
			return malformed(`A resource control policy must name the service of each action, as in "kms:*".`)
		}
	}
	return nil
}
