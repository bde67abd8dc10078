package iamtoolbox

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"keyward/internal/api/policy"
)

// Details are the answer of GetRequestAuthorizationDetails.
type Details struct {
	RequestContext map[string]any `json:"requestContext"`
	Evaluations    []Evaluation   `json:"evaluations"`
	Policies       []PolicyInfo   `json:"policies"`
}

// Evaluation is the decision about an action on a resource.
type Evaluation struct {
	Action          string          `json:"action"`
	Resource        string          `json:"resource"`
	Context         map[string]any  `json:"context"` // always empty: all condition keys are in Details.RequestContext
	EvaluatedEffect string          `json:"evaluatedEffect"`
	Checks          []Check         `json:"checks"`
	MatchedPolicies []MatchedPolicy `json:"matchedPolicies"` // of all checks, for clients from before November 2026
}

// Check is one of the requirements that had to be met.
type Check struct {
	CheckType           string          `json:"checkType"`
	EvaluatedEffect     string          `json:"evaluatedEffect"`
	RelevantPolicyTypes []string        `json:"relevantPolicyTypes"`
	MatchedPolicies     []MatchedPolicy `json:"matchedPolicies"`
}

// MatchedPolicy is a policy with statements that apply to the request.
type MatchedPolicy struct {
	URI               string             `json:"uri"`
	MatchedStatements []MatchedStatement `json:"matchedStatements"`
}

// MatchedStatement is a statement that applies to the request.
type MatchedStatement struct {
	Sid             string `json:"sid"`
	EvaluatedEffect string `json:"evaluatedEffect"`
}

// PolicyInfo describes a policy or a grant that was evaluated.
type PolicyInfo struct {
	Type         string            `json:"type"`
	Inline       bool              `json:"inline"`
	URI          string            `json:"uri"`
	AttachedTo   []AttachedTo      `json:"attachedTo"`
	PolicySource map[string]string `json:"policySource,omitempty"`
}

// AttachedTo is a principal or a resource.
type AttachedTo struct {
	ARN string `json:"arn"`
}

// explanation is the part of a refusal that is stored.
type explanation struct {
	Details   Details
	Documents map[string]json.RawMessage // the policies by URI
	Denying   map[string][]int           // the numbers of the statements that denied the request, by URI; Sids need not be unique

	Guardrails map[int][]string `json:",omitempty"` // the URIs of each check's SCPs or RCPs, by its index
	Closed     bool             `json:",omitempty"` // the resource's account is closed
}

// AWS's names for the kinds of policies.
var (
	checkTypes = map[policy.Kind]string{
		policy.Resource: "RESOURCE", policy.Trust: "RESOURCE", policy.Identity: "PRINCIPAL", policy.Boundary: "PERMISSIONS_BOUNDARY", policy.Session: "SESSION",
		policy.ServiceControl: "SERVICE_CONTROL_POLICY", policy.ResourceControl: "RESOURCE_CONTROL_POLICY",
	}
	policyTypes = map[policy.Kind]string{
		policy.Resource: "RESOURCE_BASED_POLICY", policy.Trust: "RESOURCE_BASED_POLICY", policy.Identity: "IDENTITY_BASED_POLICY",
		policy.Boundary: "PERMISSIONS_BOUNDARY", policy.Session: "SESSION_POLICY",
		policy.ServiceControl: "SERVICE_CONTROL_POLICY", policy.ResourceControl: "RESOURCE_CONTROL_POLICY",
	}
)

// explainer gives the policies and grants of a request their URIs.
type explainer struct {
	explanation
	request  *policy.Request
	policies map[*policy.Policy]string
	grants   map[string]string
}

// explain evaluates all policies for a denied request. It returns nil if that takes too long.
func explain(r *policy.Request) *explanation {
	checks := policy.Checks(r)
	if checks == nil {
		return nil
	}
	x := explainer{request: r, policies: map[*policy.Policy]string{}, grants: map[string]string{}}
	x.Documents, x.Denying = map[string]json.RawMessage{}, map[string][]int{}
	x.addPolicies()

	// No policy matters for a closed account. AWS has no check for that, so its resource allows nothing.
	if x.Closed = r.Principal.Guardrails.IsClosed(resourceOwner(r)); x.Closed {
		checks = []policy.Check{{Kind: policy.Resource, Effect: policy.CheckDoesNotAllow}}
	}
	checks = x.addGuardrails(checks)

	x.Details.RequestContext = conditionKeys(r, x.policies)
	e := Evaluation{
		Action: r.Action, Resource: r.Resource, Context: map[string]any{}, EvaluatedEffect: policy.CheckDoesNotAllow,
		MatchedPolicies: []MatchedPolicy{},
	}
	for _, c := range checks {
		if c.Effect == policy.CheckDenies {
			e.EvaluatedEffect = policy.CheckDenies
		}
		matched := x.matched(c.Matched)
		e.MatchedPolicies = append(e.MatchedPolicies, matched...)
		e.Checks = append(e.Checks, Check{checkTypes[c.Kind], c.Effect, []string{policyTypes[c.Kind]}, matched})
	}
	x.Details.Evaluations = []Evaluation{e}
	return &x.explanation
}

func (x *explainer) addPolicies() {
	p := x.request.Principal
	x.Details.Policies = []PolicyInfo{}
	for _, own := range p.Identity {
		x.add(own)
	}
	if p.Boundary != nil {
		x.add(p.Boundary)
	}
	if x.request.ResourcePolicy != nil {
		x.add(x.request.ResourcePolicy)
	}
	for _, g := range x.request.Grants {
		x.grants[g.ID] = x.newURI(g.ID)
		x.Details.Policies = append(x.Details.Policies, PolicyInfo{
			Type: policyTypes[policy.Resource], Inline: true, URI: x.grants[g.ID], AttachedTo: []AttachedTo{{x.request.Resource}},
			PolicySource: map[string]string{"type": "KMS_GRANT", "typeName": "KMS grant", "grantId": g.ID},
		})
	}
	for _, own := range p.Session {
		x.add(own)
	}
}

// newURI returns a URI for a policy or grant without an ARN. The name is for people.
func (x *explainer) newURI(name string) string {
	return fmt.Sprintf("inline:%d:%s", len(x.Details.Policies)+1, name)
}

func (x *explainer) add(p *policy.Policy) {
	info := PolicyInfo{
		Type: policyTypes[p.Kind], Inline: !strings.HasPrefix(p.Name, "arn:"), URI: p.Name,
		AttachedTo: []AttachedTo{{cmp.Or(x.request.Principal.RoleARN, x.request.Principal.ARN)}},
	}
	if info.Inline {
		info.URI = x.newURI(p.Name)
	}
	if p == x.request.ResourcePolicy {
		info.AttachedTo = []AttachedTo{{x.request.Resource}}
	}
	if p.Kind == policy.Resource { // only keys have such policies
		info.PolicySource = map[string]string{"type": "KMS_KEY_POLICY", "typeName": "KMS key policy"}
	}
	x.policies[p] = info.URI
	x.Documents[info.URI] = p.Document.JSON()
	x.Details.Policies = append(x.Details.Policies, info)
}

func (x *explainer) matched(all []policy.Match) []MatchedPolicy {
	matched := []MatchedPolicy{}
	for _, m := range all {
		p := MatchedPolicy{URI: x.grants[m.Grant]}
		if m.Policy != nil {
			p.URI = cmp.Or(x.policies[m.Policy], m.Policy.Name) // a guardrail's name is its ARN
		}
		for _, s := range m.Statements {
			// A guardrail matches twice if it is attached to both the root and the account.
			if s.Effect == policy.Deny && !slices.Contains(x.Denying[p.URI], max(1, s.Statement)) {
				x.Denying[p.URI] = append(x.Denying[p.URI], max(1, s.Statement))
			}
			p.MatchedStatements = append(p.MatchedStatements, MatchedStatement{
				Sid: cmp.Or(s.Sid, fmt.Sprintf("<Statement%d>", max(1, s.Statement))), EvaluatedEffect: strings.ToUpper(string(s.Effect)),
			})
		}
		matched = append(matched, p)
	}
	return matched
}

// usualKeys are the condition keys that every explanation has, if the request has them.
var usualKeys = strings.Fields(`aws:CurrentTime aws:EpochTime aws:FederatedProvider aws:MultiFactorAuthPresent aws:PrincipalAccount
	aws:PrincipalArn aws:PrincipalIsAWSService aws:PrincipalType aws:RequestedRegion aws:ResourceAccount aws:SecureTransport
	aws:SourceIdentity aws:SourceIp aws:TokenIssueTime aws:UserAgent aws:userid aws:username aws:ViaAWSService kms:CallerAccount
	kms:EncryptionAlgorithm kms:KeyOrigin kms:KeySpec kms:KeyUsage kms:RequestAlias`)

// conditionKeys returns the usual condition keys of a request, its encryption context, and the keys that the policies use.
func conditionKeys(r *policy.Request, policies map[*policy.Policy]string) map[string]any {
	found, seen := map[string]any{}, map[string]bool{}
	add := func(name string) {
		key := strings.ToLower(name)
		if seen[key] {
			return
		}
		seen[key] = true
		values, present := r.Principal.Context[key]
		if !present {
			values, present = r.Context.Lookup(key)
		}
		switch {
		case !present:
		case len(values) == 1:
			found[name] = values[0]
		default:
			found[name] = append([]string{}, values...)
		}
	}
	for _, name := range usualKeys {
		add(name)
	}
	for name := range r.EncryptionContext {
		add("kms:EncryptionContext:" + name)
	}
	for p := range policies {
		for i := range p.Document.Statements {
			for _, c := range p.Document.Statements[i].Conditions {
				add(c.Key)
			}
		}
	}
	return found
}
