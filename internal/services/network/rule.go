package network

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
)

// identity holds the fields by which EC2 compares rules: all but ID, description and tags.
type identity struct {
	egress            bool
	protocol          string
	from, to          int
	group, prefixList string
	cidr              netip.Prefix
}

func (r Rule) identity() identity {
	return identity{r.Egress, r.Protocol, r.FromPort, r.ToPort, r.Group, r.PrefixList, r.CIDR}
}

// cidr returns the peer's block if it has the requested address family, or an empty string.
func (r Rule) cidr(v6 bool) string {
	if !r.CIDR.IsValid() || r.CIDR.Addr().Is6() != v6 {
		return ""
	}
	return r.CIDR.String()
}

// groupRule is a rule with its group.
type groupRule struct {
	*Group
	Rule
}

type ruleItem struct {
	ID          string           `xml:"securityGroupRuleId"`
	ARN         string           `xml:"securityGroupRuleArn"`
	GroupID     string           `xml:"groupId"`
	OwnerID     string           `xml:"groupOwnerId"`
	Egress      bool             `xml:"isEgress"`
	Protocol    string           `xml:"ipProtocol"`
	FromPort    int              `xml:"fromPort"`
	ToPort      int              `xml:"toPort"`
	CIDR        *string          `xml:"cidrIpv4"`
	CIDRv6      *string          `xml:"cidrIpv6"`
	PrefixList  *string          `xml:"prefixListId"`
	Referenced  *referencedGroup `xml:"referencedGroupInfo"`
	Description *string          `xml:"description"`
	Tags        []Tag            `xml:"tagSet"`
}

type referencedGroup struct {
	GroupID string `xml:"groupId"`
	UserID  string `xml:"userId"`
}

var ruleKind = kind[groupRule]{
	id:   func(r groupRule) string { return r.Rule.ID },
	tags: func(r groupRule) []Tag { return r.Rule.Tags },
	attributes: map[string]func(groupRule) []string{
		"group-id":               func(r groupRule) []string { return []string{r.Group.ID} },
		"security-group-rule-id": func(r groupRule) []string { return []string{r.Rule.ID} },
	},
	missing: unknownID("InvalidSecurityGroupRuleId.NotFound", "security group rule"),
}

func (r groupRule) item() ruleItem {
	from, to := -1, -1
	if r.hasPorts() {
		from, to = r.FromPort, r.ToPort
	}
	i := ruleItem{
		ID: r.Rule.ID, ARN: ec2ARN(r.Scope, "security-group-rule/"+r.Rule.ID), GroupID: r.Group.ID, OwnerID: r.Scope.Account,
		Egress: r.Egress, Protocol: r.Protocol, FromPort: from, ToPort: to,
		CIDR: operation.Optional(r.cidr(false)), CIDRv6: operation.Optional(r.cidr(true)), PrefixList: operation.Optional(r.PrefixList),
		Description: operation.Optional(r.Rule.Description), Tags: list(r.Rule.Tags),
	}
	if r.Rule.Group != "" {
		i.Referenced = &referencedGroup{r.Rule.Group, r.Scope.Account}
	}
	return i
}

func ruleItems(g *Group, rules []Rule) []ruleItem {
	return operation.Each(rules, func(r Rule) ruleItem { return groupRule{g, r}.item() })
}

type describeRulesInput struct {
	SecurityGroupRuleId []string
	listing
}

type describeRulesOutput struct {
	Rules     []ruleItem `xml:"securityGroupRuleSet"`
	NextToken *string    `xml:"nextToken"`
}

func (s api) describeRules(ctx context.Context, call *operation.Call, in *describeRulesInput) (*describeRulesOutput, error) {
	groups, err := s.store.Groups(ctx, call.Scope)
	if err != nil {
		return nil, err
	}
	var rules []groupRule
	for _, g := range groups {
		for _, r := range g.Rules {
			rules = append(rules, groupRule{g, r})
		}
	}
	slices.SortFunc(rules, func(a, b groupRule) int { return cmp.Compare(a.Rule.ID, b.Rule.ID) })
	page, next, err := ruleKind.selectFrom(rules, in.SecurityGroupRuleId, in.listing)
	return &describeRulesOutput{operation.Each(page, groupRule.item), operation.Optional(next)}, err
}

// rulesInput holds the rules to add or remove: as permissions, as a single permission in the request's own members, or,
// for removal, by ID.
type rulesInput struct {
	GroupId             string
	GroupName           string
	IpPermissions       []ipPermission
	IpProtocol          string
	FromPort            *int
	ToPort              *int
	CidrIp              string
	SecurityGroupRuleId []string
	TagSpecification    []tagSpecification
	DryRun              bool
}

// rules converts the permissions of a request to rules.
func (in *rulesInput) rules(egress bool) ([]Rule, error) {
	permissions := in.IpPermissions
	if in.IpProtocol != "" || in.CidrIp != "" {
		permissions = append(slices.Clone(permissions), ipPermission{
			IpProtocol: in.IpProtocol, FromPort: in.FromPort, ToPort: in.ToPort, IpRanges: []ipRange{{CidrIp: in.CidrIp}},
		})
	}
	var rules []Rule
	for _, p := range permissions {
		some, err := p.rules(egress)
		if err != nil {
			return nil, err
		}
		rules = append(rules, some...)
	}
	if len(rules) == 0 {
		return nil, missing("ipPermissions")
	}
	return rules, nil
}

type authorizeOutput struct {
	Return bool       `xml:"return"`
	Rules  []ruleItem `xml:"securityGroupRuleSet"`
}

func (s api) authorizeIngress(ctx context.Context, call *operation.Call, in *rulesInput) (*authorizeOutput, error) {
	return s.authorize(ctx, call, in, false)
}

func (s api) authorizeEgress(ctx context.Context, call *operation.Call, in *rulesInput) (*authorizeOutput, error) {
	return s.authorize(ctx, call, in, true)
}

func (s api) authorize(ctx context.Context, call *operation.Call, in *rulesInput, egress bool) (*authorizeOutput, error) {
	rules, err := in.rules(egress)
	if err != nil {
		return nil, err
	}
	tags, err := tagsFor("security-group-rule", in.TagSpecification)
	if err != nil {
		return nil, err
	}
	for i := range rules {
		rules[i].ID, rules[i].Tags = newID("sgr"), tags
	}
	var g *Group
	err = s.write(ctx, call, in.DryRun, func(tx Tx) (err error) {
		if g, err = (groupRef{in.GroupId, in.GroupName}).find(ctx, tx, call.Scope); err != nil {
			return err
		}
		if err := g.addRules(ctx, tx, rules, egress); err != nil {
			return err
		}
		added := ruleItems(g, rules)
		for i := range added {
			added[i].Tags = nil // repeated for each rule, they could push the rules out of the event
		}
		logRules(call, "securityGroupRuleSet", added)
		return tx.UpdateGroup(g)
	})
	if err != nil {
		return nil, err
	}
	return &authorizeOutput{true, ruleItems(g, rules)}, nil
}

const maxRules = 60 // per direction of a group, for IPv4 and IPv6 each

// addRules adds all rules to the group, or none if it returns an error.
func (g *Group) addRules(ctx context.Context, tx Tx, rules []Rule, egress bool) error {
	for _, r := range rules {
		if err := g.checkPeer(ctx, tx, r.Group); err != nil {
			return err
		}
		if g.index(r) >= 0 {
			return fault.New("InvalidPermission.Duplicate", `the specified rule "%s" already exists`, r)
		}
		g.Rules = append(g.Rules, r)
	}
	if g.count(egress, false) > maxRules || g.count(egress, true) > maxRules {
		return overLimit("RulesPerSecurityGroupLimitExceeded", "rules per security group")
	}
	return nil
}

// count returns the number of rules of a direction that apply to IPv6, or else to IPv4. Rules whose peers are groups or prefix
// lists apply to both.
func (g *Group) count(egress, v6 bool) (n int) {
	for _, r := range g.Rules {
		if r.Egress == egress && r.cidr(!v6) == "" {
			n++
		}
	}
	return n
}

// checkPeer checks that peer is a group in the same VPC.
func (g *Group) checkPeer(ctx context.Context, tx Tx, peer string) error {
	if peer == "" || peer == g.ID {
		return nil
	}
	other, err := readGroup(ctx, tx, g.Scope, peer)
	if err != nil {
		return err
	}
	if other.VpcID != g.VpcID {
		return fault.New("InvalidGroup.NotFound", "You have specified two resources that belong to different networks.")
	}
	return nil
}

// index returns the index of the equal rule, or -1.
func (g *Group) index(r Rule) int {
	return slices.IndexFunc(g.Rules, func(o Rule) bool { return o.identity() == r.identity() })
}

type revokeOutput struct {
	Return  bool          `xml:"return"`
	Unknown []permission  `xml:"unknownIpPermissionSet"`
	Revoked []revokedItem `xml:"revokedSecurityGroupRuleSet"`
}

type revokedItem struct {
	ID          string  `xml:"securityGroupRuleId"`
	GroupID     string  `xml:"groupId"`
	Egress      bool    `xml:"isEgress"`
	Protocol    string  `xml:"ipProtocol"`
	FromPort    int     `xml:"fromPort"`
	ToPort      int     `xml:"toPort"`
	CIDR        *string `xml:"cidrIpv4"`
	CIDRv6      *string `xml:"cidrIpv6"`
	PrefixList  *string `xml:"prefixListId"`
	Referenced  *string `xml:"referencedGroupId"`
	Description *string `xml:"description"`
}

func (s api) revokeIngress(ctx context.Context, call *operation.Call, in *rulesInput) (*revokeOutput, error) {
	return s.revoke(ctx, call, in, false)
}

func (s api) revokeEgress(ctx context.Context, call *operation.Call, in *rulesInput) (*revokeOutput, error) {
	return s.revoke(ctx, call, in, true)
}

func (s api) revoke(ctx context.Context, call *operation.Call, in *rulesInput, egress bool) (out *revokeOutput, err error) {
	var rules []Rule
	if len(in.SecurityGroupRuleId) == 0 {
		if rules, err = in.rules(egress); err != nil {
			return nil, err
		}
	}
	err = s.write(ctx, call, in.DryRun, func(tx Tx) error {
		out = &revokeOutput{Return: true, Unknown: []permission{}, Revoked: []revokedItem{}}
		g, err := groupRef{in.GroupId, in.GroupName}.find(ctx, tx, call.Scope)
		if err != nil {
			return err
		}
		for _, id := range in.SecurityGroupRuleId {
			if err := out.withdrawByID(g, id, egress); err != nil {
				return err
			}
		}
		vpc, err := tx.VPC(ctx, g.Scope, g.VpcID)
		if err != nil {
			return err
		}
		for _, r := range rules {
			if err := out.withdraw(g, r, vpc.Default); err != nil {
				return err
			}
		}
		logRules(call, "revokedSecurityGroupRuleSet", out.Revoked)
		if err := tx.UpdateGroup(g); err != nil {
			return err
		}
		return sweep(ctx, tx, g.Scope)
	})
	return out, err
}

func (o *revokeOutput) withdrawByID(g *Group, id string, egress bool) error {
	at := slices.IndexFunc(g.Rules, func(r Rule) bool { return r.ID == id })
	if at < 0 {
		return ruleKind.missing(id)
	}
	if g.Rules[at].Egress != egress {
		return wrongDirection(id, egress)
	}
	o.take(g, at)
	return nil
}

// wrongDirection returns the error for the ID of a rule of the other direction.
func wrongDirection(id string, egress bool) error {
	is, asked := "an egress", "ingress"
	if egress {
		is, asked = "an ingress", "egress"
	}
	return fault.New("InvalidParameterValue", "The security group rule ID '%s' is %s rule and may not be specified in a revoke-security-group-%s request.",
		id, is, asked)
}

// withdraw removes the equal rule. If no rule is equal, groups of the default VPC report this in the answer, others return
// an error, as on AWS.
func (o *revokeOutput) withdraw(g *Group, r Rule, inDefaultVPC bool) error {
	at := g.index(r)
	switch {
	case at >= 0:
		o.take(g, at)
	case inDefaultVPC:
		o.Unknown = append(o.Unknown, permissions([]Rule{r}, g.Scope.Account)...)
	default:
		return fault.New("InvalidPermission.NotFound", "The specified rule does not exist in this security group.")
	}
	return nil
}

func (o *revokeOutput) take(g *Group, at int) {
	i := groupRule{g, g.Rules[at]}.item()
	gone := revokedItem{
		ID: i.ID, GroupID: i.GroupID, Egress: i.Egress, Protocol: i.Protocol, FromPort: i.FromPort, ToPort: i.ToPort,
		CIDR: i.CIDR, CIDRv6: i.CIDRv6, PrefixList: i.PrefixList, Description: i.Description,
	}
	if i.Referenced != nil {
		gone.Referenced = &i.Referenced.GroupID
	}
	o.Revoked = append(o.Revoked, gone)
	g.Rules = slices.Delete(g.Rules, at, at+1)
}
