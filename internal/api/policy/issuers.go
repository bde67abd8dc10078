package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// sharedIssuers are the OIDC providers that issue tokens to all their customers under one URL, with the claim that identifies the customer
// (IAM User Guide, "Identity-provider controls for shared OIDC providers"). A name with a colon is a whole condition key.
var sharedIssuers = map[string]string{
	"agent.buildkite.com":            "sub",
	"api.pulumi.com/oidc":            "aud",
	"app.terraform.io":               "sub",
	"cognito-identity.amazonaws.com": "aud",
	"gitlab.com":                     "sub",
	"oidc.codefresh.io":              "sub",
	"oidc.vercel.com":                "aud",
	"proidc.upbound.io":              "sub",
	"sandboxes.cloud":                "aud",
	"scalr.io":                       "sub",
	"studio.datachain.ai/api":        "sub",
	"tokens.cloud.shisho.dev":        "sub",
	// GitHub, besides gitHubActions
	"oidc-configuration.audit-log.githubusercontent.com": "sub",
	"vstoken.actions.githubusercontent.com":              "sub",
	// Azure Sentinel
	"sts.windows.net/33e01921-4d64-4f8c-a055-5bdaffd5e33d": "sts:RoleSessionName",
	// IBM Turbonomic
	"oidc.op1.openshiftapps.com/2c51blsaqa9gkjt0o9rt11mle8mmropu":         "sub",
	"oidc.op1.openshiftapps.com/2f785sojlpb85i7402pk3qogugim5nfb":         "sub",
	"rh-oidc.s3.us-east-1.amazonaws.com/22ejnvnnturfmt6km08idd0nt4hekbn7": "sub",
	"rh-oidc.s3.us-east-1.amazonaws.com/23e3sd27sju1hoou6ohfs68vbno607tr": "sub",
	"rh-oidc.s3.us-east-1.amazonaws.com/23ne21h005qjl3n33d8dui5dlrmv2tmg": "sub",
	"rh-oidc.s3.us-east-1.amazonaws.com/24jrf12m5dj7ljlfb4ta2frhrcoadm26": "sub",
}

// gitHubActions has stricter rules. IAM applies them to each URL that begins with it, such as that of an enterprise.
const gitHubActions = "token.actions.githubusercontent.com"

// signInClaims begins the condition keys of keyward's sign-in, which admits people by their groups. AWS has no such keys.
const signInClaims = "keyward:claim/"

// customerClaims identify a customer too, although IAM does not accept them instead of the claim in sharedIssuers.
var customerClaims = []string{
	"repository", "repository_id", "repository_owner_id", "enterprise_id", "actor_id", // GitHub
	"namespace_id", "project_id", "user_id", // GitLab
	"organization_id", "organization_slug", "pipeline_id", "cluster_id", // Buildkite
}

// sharedIssuer is a shared OIDC provider as a trust policy names it.
type sharedIssuer struct {
	url    string   // without the scheme
	keys   []string // a statement must have a condition on one of them
	gitHub bool
}

// findSharedIssuer returns the shared provider with an ARN, if it is one.
func findSharedIssuer(principal string) (_ sharedIssuer, ok bool) {
	url := principal
	if _, rest, found := strings.Cut(principal, ":oidc-provider/"); found {
		url = rest
	}
	switch claim := sharedIssuers[strings.ToLower(strings.TrimRight(url, "/"))]; {
	case hasPrefixFold(url, gitHubActions):
		return sharedIssuer{url, []string{url + ":sub", url + ":job_workflow_ref"}, true}, true
	case strings.Contains(claim, ":"):
		return sharedIssuer{url: url, keys: []string{claim}}, true
	default:
		return sharedIssuer{url: url, keys: []string{url + ":" + claim}}, claim != ""
	}
}

// IsSharedIssuer reports whether the OIDC provider with an ARN issues tokens to all its customers.
func IsSharedIssuer(provider string) bool {
	_, shared := findSharedIssuer(provider)
	return shared
}

// CheckSharedIssuers returns IAM's error for a new trust policy that lacks the required condition for a shared OIDC provider. It is a
// *Malformed. Stored policies are exempt, so ParseTrust and Compile do not check this.
func (d *Document) CheckSharedIssuers() error {
	for _, f := range d.OpenToStrangers(nil) {
		if f.Refused {
			return &Malformed{Reason: f.Text}
		}
	}
	return nil
}

// OpenToStrangers returns a finding for each statement of a trust policy that may admit other customers of a shared OIDC provider. IAM
// refuses only some of them: it accepts "repo:*", for example. providers are the ARNs of the providers that the principal "*" includes.
func (d *Document) OpenToStrangers(providers []string) (all []Finding) {
	for i := range d.Statements {
		s := &d.Statements[i]
		if s.Effect != Allow || !slices.ContainsFunc(s.Actions, isWebIdentityAction) {
			continue
		}
		principals := s.Principals.Federated
		if s.Principals.Anyone || slices.Contains(s.Principals.AWS, "*") {
			principals = slices.Concat(principals, providers)
		}
		for n, principal := range principals {
			issuer, shared := findSharedIssuer(principal)
			f := Finding{Statement: i + 1, Sid: s.Sid, Element: principal}
			switch named := n < len(s.Principals.Federated); {
			case !shared:
				continue
			case named && !issuer.isControlledBy(s.Conditions):
				f.Refused, f.Text = true, fmt.Sprintf("Trust policy with trusted principal %s must evaluate, using StringEquals, StringLike or "+
					"StringEqualsIgnoreCase, %s which is not scoped to all.", principal, strings.Join(issuer.keys, " or "))
			case !slices.ContainsFunc(s.Conditions, issuer.namesCustomers):
				f.Text = fmt.Sprintf("other customers of %s can assume the role; specify your organization in %s, without a wildcard in its name", issuer.url, issuer.keys[0])
			default:
				continue
			}
			all = append(all, f)
		}
	}
	return all
}

func isWebIdentityAction(action string) bool {
	return matches(pattern(strings.ToLower(action)), "sts:assumerolewithwebidentity")
}

// isControlledBy applies IAM's rule: under one operator, there are conditions on the required keys, and none is scoped to all.
func (i sharedIssuer) isControlledBy(conditions []Condition) bool {
	scoped := map[string]bool{} // by operator
	for _, c := range conditions {
		if c.requiresText() && i.isControl(c) {
			operator := string(c.Quantifier) + c.Operator
			others, found := scoped[operator]
			scoped[operator] = (others || !found) && !slices.ContainsFunc(c.Values, i.isScopedToAll)
		}
	}
	return slices.Contains(slices.Collect(maps.Values(scoped)), true)
}

// requiresText reports whether c has one of the operators that IAM accepts for the required keys.
func (c *Condition) requiresText() bool {
	return !c.IfExists && (c.Operator == "StringEquals" || c.Operator == "StringEqualsIgnoreCase" || c.Operator == "StringLike")
}

// isControl reports whether c is a condition on a required key, or one that only people who sign in can meet.
func (i sharedIssuer) isControl(c Condition) bool {
	if hasPrefixFold(c.Key, signInClaims) {
		return c.Quantifier != ForAllValues // which matches tokens without the claim
	}
	return slices.ContainsFunc(i.keys, func(key string) bool { return strings.EqualFold(key, c.Key) })
}

// isScopedToAll reports whether IAM refuses a value, even with an operator that has no wildcards.
func (i sharedIssuer) isScopedToAll(value string) bool {
	return value == "*" || i.gitHub && (strings.HasPrefix(value, "*") || strings.TrimSpace(value) == "")
}

// namesCustomers reports whether c admits only the customers that it names.
func (i sharedIssuer) namesCustomers(c Condition) bool {
	claim := strings.TrimPrefix(strings.ToLower(c.Key), strings.ToLower(i.url)+":")
	if !c.requiresText() || !i.isControl(c) && !slices.Contains(customerClaims, claim) {
		return false
	}
	return c.Operator != "StringLike" || !slices.ContainsFunc(c.Values, hasWildcardInCustomer)
}

// hasWildcardInCustomer reports whether a pattern has a wildcard before the end of the customer's name. That name comes first, or after a
// label, as in "acme/app" and "repo:acme/app". GitHub may append "@" and an ID.
func hasWildcardInCustomer(value string) bool {
	wildcard := strings.IndexAny(value, "*?")
	if wildcard < 0 {
		return false
	}
	fixed := value[:wildcard]
	return !strings.ContainsAny(fixed[strings.IndexByte(fixed, ':')+1:], ":/@")
}
