package policy

import (
	"fmt"
	"strings"
)

// Source is the policy statement or the grant that a decision is based on.
type Source struct {
	Kind      Kind
	Policy    string // name of the policy
	Sid       string
	Statement int    // counted from 1; 0 if no single statement decided
	Grant     string // ID of the grant; if set, the other fields are empty
}

// String describes the source for logs, for example `resource policy "key", statement 2 (Allow use)`.
func (s Source) String() string {
	switch {
	case s.Grant != "":
		return "grant " + s.Grant
	case s.Kind == "":
		return "nothing"
	case s.Statement == 0:
		return string(s.Kind) + " policy"
	}
	text := fmt.Sprintf("%s policy %q, statement %d", s.Kind, s.Policy, s.Statement)
	if s.Sid != "" {
		text += " (" + s.Sid + ")"
	}
	return text
}

// Reason is the reason for a decision.
type Reason string

// The reasons.
const (
	// ByStatement and ByGrant: allowed by Decision.By.
	ByStatement Reason = "allowed by a statement"
	ByGrant     Reason = "allowed by a grant"
	// ByRoot: the principal is the root user of the account, which needs no identity policy.
	ByRoot Reason = "allowed to the root user"

	// ExplicitDeny: denied by the statement in Decision.By.
	ExplicitDeny Reason = "explicit deny"
	// NoAllow: no policy of the kind in Decision.By allows the action.
	NoAllow Reason = "no allow"
	// NotByName: the action is a power, and policies of the kind in Decision.By allow it only by a wildcard that is not full administration.
	NotByName Reason = "no allow by name"
	// NotAcross: other accounts cannot be given access to the action.
	NotAcross Reason = "not across accounts"
	// ClosedAccount: the account of the resource or of the principal is closed.
	ClosedAccount Reason = "closed account"
	// TooCostly: evaluating the policies would take too long (see maxCost). AWS has no such error, so the message is
	// that of NoAllow.
	TooCostly Reason = "too costly"
)

// Decision is the result of evaluating a Request.
type Decision struct {
	Allowed bool
	Reason  Reason
	By      Source
	// Through is the resource policy statement or the grant that required the principal's own policies to allow the
	// action too. It is empty if there was none.
	Through Source
	// Foreign is set if the principal and the resource belong to different accounts.
	Foreign bool
}

// String describes the decision for logs.
func (d Decision) String() string {
	text := fmt.Sprintf("%s: %s", d.Reason, d.By)
	if d.Through != (Source{}) {
		text += fmt.Sprintf(", through %s", d.Through)
	}
	return text
}

// OnCiphertext replaces the resource in messages about a ciphertext if the caller did not name its key.
const OnCiphertext = "the resource associated with this ciphertext"

// OnNothing omits the resource from messages about resources that do not exist yet.
const OnNothing = "nothing"

// Message returns the message of the AccessDeniedException in AWS's words (IAM User Guide, "Troubleshoot access denied
// error messages"). For resources of other accounts it is KMS's message, which does not confirm that the resource
// exists. If on is "", the message names the resource by its ARN; otherwise by the text of on, unless that is OnNothing.
func (d Decision) Message(r *Request, on string) string {
	var b strings.Builder
	if r.Principal != nil {
		b.WriteString("User: " + r.Principal.ARN + " is ")
	}
	b.WriteString("not authorized to perform: " + r.Action)
	switch {
	case on == OnNothing:
	case on != "":
		b.WriteString(" on " + on)
	case d.Foreign && (r.ResourcePolicy == nil || r.ResourcePolicy.Kind != Trust):
		b.WriteString(" on this resource")
	case r.Resource != "":
		b.WriteString(" on resource: " + r.Resource)
	}
	b.WriteByte(' ')
	b.WriteString(d.cause(r.Action))
	return b.String()
}

// words are AWS's names for the kinds of policies, as used after "no" and after "in".
var words = map[Kind]struct{ no, in string }{
	Identity: {"identity-based policy", "an identity-based policy"},
	Resource: {"resource-based policy", "a resource-based policy"},
	Trust:    {"role trust policy", "the role trust policy"},
	Boundary: {"permissions boundary", "a permissions boundary"},
	Session:  {"session policy", "a session policy"},

	ServiceControl:  {"service control policy", "a service control policy"},
	ResourceControl: {"resource control policy", "a resource control policy"},
}

func (d Decision) cause(action string) string {
	switch {
	case d.Foreign && (d.By.Kind == Resource || d.Reason == NotAcross):
		return "because the resource does not exist in this Region, no resource-based policies allow access, or a " +
			"resource-based policy explicitly denies access"
	case d.Reason == ExplicitDeny:
		text := "with an explicit deny in " + words[d.By.Kind].in
		if strings.HasPrefix(d.By.Policy, "arn:") { // a managed policy
			text += ": " + d.By.Policy
		}
		return text
	case d.Reason == NotByName:
		return fmt.Sprintf("because no %s allows the %s action by name. This is an installation-wide permission, "+
			"which requires full administrator access or a separate statement for the action", words[d.By.Kind].no, action)
	default:
		return fmt.Sprintf("because no %s allows the %s action", words[d.By.Kind].no, action)
	}
}
