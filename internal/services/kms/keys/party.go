package keys

import (
	"cmp"
	"regexp"
	"strings"

	"keyward/internal/base/arn"
)

// Party is a principal that a grant names.
type Party struct {
	ARN string // or the name of a service
	// ID is the principal's unique ID at the time of CreateGrant; for an account it is the account ID. It is empty for a
	// service, and without a Directory.
	ID string
}

// Handle returns the value that identifies the principal in grants: its ID, or its ARN if it has none.
func (p Party) Handle() string { return cmp.Or(p.ID, p.ARN) }

// PolicyGrantee returns the grantee for package policy, which matches sessions by ARN. The lookup by Handle has already
// made sure that it is the same session.
func (p Party) PolicyGrantee() string {
	if PrincipalKindOf(p.ARN) == sessionPrincipal {
		return p.ARN
	}
	return p.Handle()
}

// PrincipalKind is the kind of principal that an ARN names.
type PrincipalKind int

const (
	NoPrincipal PrincipalKind = iota
	AccountPrincipal
	entityPrincipal  // a user or role
	sessionPrincipal // an assumed role's session or a federated user
)

// PrincipalKindOf checks only the syntax (IAM User Guide, "AWS JSON policy elements: Principal").
func PrincipalKindOf(name string) PrincipalKind {
	a, err := arn.Parse(name)
	if err != nil || a.Partition != arn.Partition || a.Region != "" || !arn.IsAccount(a.Account) || strings.ContainsAny(name, "*?") {
		return NoPrincipal
	}
	class, rest, _ := strings.Cut(a.Resource, "/")
	switch {
	case a.Service == "iam" && a.Resource == "root":
		return AccountPrincipal
	case a.Service == "iam" && (class == "user" || class == "role") && rest != "":
		return entityPrincipal
	case a.Service == "sts" && class == "federated-user" && rest != "":
		return sessionPrincipal
	case a.Service == "sts" && class == "assumed-role" && strings.Count(rest, "/") == 1 && !strings.HasPrefix(rest, "/") && !strings.HasSuffix(rest, "/"):
		return sessionPrincipal
	default:
		return NoPrincipal
	}
}

// IsService reports whether name has the form of a service principal, such as "dynamodb.us-east-1.amazonaws.com". Such a name is no
// account ID, unique ID or ARN, so a grant that names it matches no caller, in earlier releases too.
func IsService(name string) bool { return serviceForm.MatchString(name) }

var serviceForm = regexp.MustCompile(`^([A-Za-z0-9-]+\.)+(amazonaws\.com|amazon\.com|aws\.internal)$`)
