package keys

import (
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
)

// Grant allows a principal to perform some operations with a key. It never changes.
type Grant struct {
	Scope      arn.Scope // of the key
	KeyID      string
	ID         string // 64 hex digits
	Name       string // may be empty
	Grantee    Party
	Retiring   Party  // may be zero
	Issuer     string // ID of the account that created the grant, 12 digits
	Operations []types.GrantOperation
	// Equals and Subset constrain the encryption context; nil if there is no such constraint.
	Equals, Subset map[string]string
	// SourceARN is the constraint of a grant that names its grantee as GranteeServicePrincipal, and empty for all others. Nothing
	// evaluates it, because no service calls keyward.
	SourceARN string
	// RetiringService is set if the grant names its retiring principal as RetiringServicePrincipal.
	RetiringService bool
	// NeedsIAM is set if the grantee's IAM policies must allow its calls too. Releases before 0.6.0 neither set nor read it, so their
	// foreign grants are exempt.
	NeedsIAM bool
	// Fingerprint identifies the parameters of CreateGrant, to detect repeated requests. It is empty for grants without
	// a name.
	Fingerprint string
	Created     time.Time
}

// Foreign reports whether the grantee is a user, role or session of an account that neither owns the key nor has made the grant.
func (g *Grant) Foreign() bool {
	a, err := arn.Parse(g.Grantee.ARN)
	if err != nil || PrincipalKindOf(g.Grantee.ARN) == AccountPrincipal { // a grant to an account always delegates to IAM
		return false
	}
	return a.Account != g.Scope.Account && a.Account != g.Issuer
}

// PolicyGrant converts the grant for package policy.
func (g *Grant) PolicyGrant() policy.Grant {
	p := policy.Grant{
		ID: g.ID, Grantee: g.Grantee.PolicyGrantee(), Operations: make([]string, len(g.Operations)),
		EncryptionContextEquals: g.Equals, EncryptionContextSubset: g.Subset, NeedsIAM: g.NeedsIAM,
	}
	for i, o := range g.Operations {
		p.Operations[i] = string(o)
	}
	return p
}

// GrantFilter selects grants of a key. Empty fields match all grants.
type GrantFilter struct {
	ID      string
	Grantee string // Party.Handle of the grantee
	After   string // only grants with greater IDs
}
