package policy

// Principal is a caller with all policies and condition keys that apply to it. Values are shared by concurrent calls
// and never modified.
type Principal struct {
	Caller
	// RoleARN and RoleID identify the role of a session, or the creator of a federated user. They are empty for users.
	RoleARN, RoleID string
	// Organization is the path of the principal's account in its organization, such as "o-a1b2c3d4e5/r-ab12/", or empty.
	Organization string
	// Guardrails are those of all accounts. They are nil if there are none, or if the principal is exempt.
	Guardrails *Guardrails
	// Identity holds the identity policies of the user and its groups, or of the role.
	Identity []*Policy
	// Boundary is the permissions boundary, or nil.
	Boundary *Policy
	// Session holds the session policies, or nil. An empty list that is not nil allows nothing.
	Session []*Policy
	// Context holds the condition keys that were set at authentication, in lower case: aws:principaltag/…,
	// aws:tokenissuetime, aws:multifactorauthpresent, aws:federatedprovider and others.
	Context map[string][]string
	// Excludes narrows a principal with open values (see AnyText). It reports whether a condition key
	// has no value that begins with text or, if whole is set, that equals text. It may be nil.
	Excludes func(key, text string, whole bool) bool
}

// PrincipalARN returns the value of aws:PrincipalArn. For a session it is the role's ARN.
func (p *Principal) PrincipalARN() string {
	if p.Type == TypeAssumedRole {
		return p.RoleARN
	}
	return p.ARN
}

// Grant holds the properties of a KMS grant that affect decisions.
type Grant struct {
	ID string
	// Grantee is the ARN of the grantee principal, or its unique ID if known.
	Grantee    string
	Operations []string // such as "Encrypt", without "kms:"
	// EncryptionContextEquals and EncryptionContextSubset are constraints on the request's encryption context; nil if
	// the grant does not have the constraint.
	EncryptionContextEquals, EncryptionContextSubset map[string]string
	// NeedsIAM is set if the grantee's account neither owns the key nor has made the grant.
	NeedsIAM bool
}

// Context returns the values of condition keys. Keys are in lower case. An absent key differs from a multivalued key
// with an empty list.
type Context interface {
	Lookup(key string) (values []string, present bool)
}

// Incomplete is a Context in which condition keys may have a value that could not be determined. Unlike an absent key, such a key never gives
// access: each part of a statement that uses it fails in an Allow and matches in a Deny, whatever its operator.
type Incomplete interface {
	Context
	// Undetermined reports whether a key that Lookup does not find has such a value.
	Undetermined(key string) bool
}

func isUndetermined(c Context, key string) bool {
	incomplete, ok := c.(Incomplete)
	return ok && incomplete.Undetermined(key)
}

// Request describes the request to decide.
type Request struct {
	Principal *Principal
	// Action, such as "kms:Encrypt".
	Action string
	// Power is set if the action reaches beyond the principal's account. Only full administration or a statement that names the action's
	// service allows it. Denies match as usual.
	Power bool
	// Resource is an ARN, or "*" for actions on no resource.
	Resource string
	// Account owns the resource. Empty means the principal's account.
	Account string
	// AcrossAccounts is set if other accounts can be given access to the action.
	AcrossAccounts bool
	// ResourcePolicy is the policy of the resource. It is nil if the resource cannot have one; then the principal's own
	// policies decide.
	ResourcePolicy *Policy
	// AWSManaged is set for an AWS managed key, to which RCPs do not apply.
	AWSManaged bool
	// Grants are the grants of the resource. Those for other grantees are ignored.
	Grants []Grant
	// EncryptionContext is checked against the constraints of grants.
	EncryptionContext map[string]string
	// IgnoreConstraints is set for actions without an encryption context, such as DescribeKey and RetireGrant.
	// Constraints of grants do not apply to them.
	IgnoreConstraints bool
	// pessimistic makes whatever depends on Unknown count against access.
	pessimistic bool
	// Context provides all condition keys except those in Principal.Context.
	Context Context
	// Unknown returns whether a condition key may have any value. Conditions and policy variables with such keys never
	// prevent access, and neither do open values (see AnyText). It is nil for real requests.
	Unknown func(key string) bool
}
