package network

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
)

type describeGroupsInput struct {
	GroupId   []string
	GroupName []string
	listing
}

type describeGroupsOutput struct {
	Groups    []groupItem `xml:"securityGroupInfo"`
	NextToken *string     `xml:"nextToken"`
}

type groupItem struct {
	OwnerID     string       `xml:"ownerId"`
	GroupID     string       `xml:"groupId"`
	Name        string       `xml:"groupName"`
	Description string       `xml:"groupDescription"`
	VpcID       string       `xml:"vpcId"`
	ARN         string       `xml:"securityGroupArn"`
	Ingress     []permission `xml:"ipPermissions"`
	Egress      []permission `xml:"ipPermissionsEgress"`
	Tags        []Tag        `xml:"tagSet"`
}

var groupKind = withRuleFilters(kind[*Group]{
	id:   func(g *Group) string { return g.ID },
	tags: func(g *Group) []Tag { return g.Tags },
	attributes: map[string]func(*Group) []string{
		"group-id":    func(g *Group) []string { return []string{g.ID} },
		"group-name":  func(g *Group) []string { return []string{g.Name} },
		"vpc-id":      func(g *Group) []string { return []string{g.VpcID} },
		"description": func(g *Group) []string { return []string{g.Description} },
		"owner-id":    func(g *Group) []string { return []string{g.Scope.Account} },
	},
	missing: func(id string) error {
		if !strings.HasPrefix(id, "sg-") {
			return fault.New("InvalidGroupId.Malformed", "Invalid id: \"%s\" (expecting \"sg-...\")", id)
		}
		return noGroup(id)
	},
})

// noGroup returns the error for a group that does not exist, by ID or name.
func noGroup(idOrName string) error {
	return fault.New("InvalidGroup.NotFound", "The security group '%s' does not exist", idOrName)
}

// ruleFilters are the filters on rules of a group. Each exists for both directions.
var ruleFilters = map[string]func(Rule) string{
	"protocol":       func(r Rule) string { return r.Protocol },
	"from-port":      func(r Rule) string { return strconv.Itoa(r.FromPort) },
	"to-port":        func(r Rule) string { return strconv.Itoa(r.ToPort) },
	"group-id":       func(r Rule) string { return r.Group },
	"prefix-list-id": func(r Rule) string { return r.PrefixList },
	"cidr":           func(r Rule) string { return r.cidr(false) },
	"ipv6-cidr":      func(r Rule) string { return r.cidr(true) },
}

// withRuleFilters adds the filters ip-permission.* and egress.ip-permission.*.
func withRuleFilters(k kind[*Group]) kind[*Group] {
	for name, of := range ruleFilters {
		for prefix, egress := range map[string]bool{"ip-permission.": false, "egress.ip-permission.": true} {
			k.attributes[prefix+name] = func(g *Group) []string {
				var values []string
				for _, r := range g.Rules {
					if v := of(r); r.Egress == egress && v != "" {
						values = append(values, v)
					}
				}
				return values
			}
		}
	}
	return k
}

func (s api) describeGroups(ctx context.Context, call *operation.Call, in *describeGroupsInput) (*describeGroupsOutput, error) {
	all, err := s.store.Groups(ctx, call.Scope)
	if err != nil {
		return nil, err
	}
	ids, err := s.groupIDs(ctx, call.Scope, all, in)
	if err != nil {
		return nil, err
	}
	page, next, err := groupKind.selectFrom(all, ids, in.listing)
	return &describeGroupsOutput{operation.Each(page, (*Group).item), operation.Optional(next)}, err
}

func (g *Group) item() groupItem {
	return groupItem{
		OwnerID: g.Scope.Account, GroupID: g.ID, Name: g.Name, Description: g.Description, VpcID: g.VpcID, ARN: g.arn(),
		Ingress: g.permissions(false), Egress: g.permissions(true), Tags: list(g.Tags),
	}
}

func (g *Group) arn() string { return ec2ARN(g.Scope, "security-group/"+g.ID) }

func ec2ARN(scope arn.Scope, resource string) string {
	return arn.ARN{Partition: arn.Partition, Service: "ec2", Region: scope.Region, Account: scope.Account, Resource: resource}.String()
}

// groupIDs returns the requested IDs and the IDs of groups that are requested by name. Names refer to the default VPC.
func (s api) groupIDs(ctx context.Context, scope arn.Scope, all []*Group, in *describeGroupsInput) ([]string, error) {
	ids := slices.Clone(in.GroupId)
	for _, name := range in.GroupName {
		g, err := byName(ctx, s.store, scope, all, name)
		if err != nil {
			return nil, err
		}
		ids = append(ids, g.ID)
	}
	return ids, nil
}

// byName returns a group of the default VPC.
func byName(ctx context.Context, r Reader, scope arn.Scope, all []*Group, name string) (*Group, error) {
	vpc, err := defaultVPC(ctx, r, scope)
	if isMissing(err) {
		return nil, noGroup(name)
	}
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(all, func(g *Group) bool { return g.Name == name && g.VpcID == vpc.ID })
	if at < 0 {
		return nil, fault.New("InvalidGroup.NotFound", "The security group '%s' does not exist in default VPC '%s'", name, vpc.ID)
	}
	return all[at], nil
}

// groupRef identifies a group by ID, or by name in the default VPC.
type groupRef struct{ id, name string }

func (r groupRef) find(ctx context.Context, from Reader, scope arn.Scope) (*Group, error) {
	if r.id == "" && r.name == "" {
		return nil, missing("groupId")
	}
	if r.id != "" {
		return readGroup(ctx, from, scope, r.id)
	}
	all, err := from.Groups(ctx, scope)
	if err != nil {
		return nil, err
	}
	return byName(ctx, from, scope, all, r.name)
}

func readGroup(ctx context.Context, r Reader, scope arn.Scope, id string) (*Group, error) {
	g, err := r.Group(ctx, scope, id)
	return groupKind.asNotFound(g, err, id)
}

type createGroupInput struct {
	GroupName        string
	GroupDescription string
	VpcId            string
	TagSpecification []tagSpecification
	DryRun           bool
}

type createGroupOutput struct {
	GroupID string `xml:"groupId"`
	ARN     string `xml:"securityGroupArn"`
	Tags    []Tag  `xml:"tagSet"`
	Return  bool   `xml:"return"`
}

// groupText matches the characters of names and descriptions (EC2 API Reference, CreateSecurityGroup).
var groupText = regexp.MustCompile(`^[a-zA-Z0-9 ._\-:/()#,@\[\]+=&;{}!$*]+$`)

// isGroupText checks the length without the expression. With it, compiling took a third of the time that each command needs to start.
func isGroupText(s string) bool { return len(s) <= 255 && groupText.MatchString(s) }

func (s api) createGroup(ctx context.Context, call *operation.Call, in *createGroupInput) (*createGroupOutput, error) {
	if err := required(named{"groupName", in.GroupName}, named{"groupDescription", in.GroupDescription}); err != nil {
		return nil, err
	}
	switch {
	case !isGroupText(in.GroupName) || strings.HasPrefix(in.GroupName, "sg-"):
		return nil, invalidValue(in.GroupName, "groupName", "Invalid security group name.")
	case !isGroupText(in.GroupDescription):
		return nil, invalidValue(in.GroupDescription, "groupDescription", "Invalid security group description.")
	case in.GroupName == "default":
		return nil, fault.New("InvalidParameterValue", "Cannot use reserved security group name: default")
	}
	g := &Group{Scope: call.Scope, ID: newID("sg"), Name: in.GroupName, Description: in.GroupDescription, Rules: []Rule{allOut()}}
	var err error
	if g.Tags, err = tagsFor("security-group", in.TagSpecification); err != nil {
		return nil, err
	}
	err = s.write(ctx, call, in.DryRun, func(tx Tx) error {
		call.Event.Response.Add("groupId", g.ID)
		return insertGroup(ctx, tx, g, in.VpcId)
	})
	return &createGroupOutput{GroupID: g.ID, ARN: g.arn(), Tags: g.Tags, Return: true}, err
}

const maxGroups = 2500 // per scope

// insertGroup adds a new group to a VPC, or to the default VPC if vpcID is empty.
func insertGroup(ctx context.Context, tx Tx, g *Group, vpcID string) error {
	vpc, err := vpcOrDefault(ctx, tx, g.Scope, vpcID)
	if err != nil {
		return err
	}
	g.VpcID = vpc.ID
	all, err := tx.Groups(ctx, g.Scope)
	if err != nil {
		return err
	}
	if len(all) >= maxGroups {
		return overLimit("SecurityGroupLimitExceeded", "security groups")
	}
	err = tx.InsertGroup(g)
	if errors.Is(err, fault.ErrExists) {
		return fault.New("InvalidGroup.Duplicate", "The security group '%s' already exists for VPC '%s'", g.Name, vpc.ID)
	}
	return err
}

func vpcOrDefault(ctx context.Context, r Reader, scope arn.Scope, id string) (*VPC, error) {
	if id != "" {
		return readVPC(ctx, r, scope, id)
	}
	vpc, err := defaultVPC(ctx, r, scope)
	if isMissing(err) {
		return nil, fault.New("VPCIdNotSpecified", "No default VPC for this user")
	}
	return vpc, err
}

type deleteGroupInput struct {
	GroupId   string
	GroupName string
	DryRun    bool
}

type deleteGroupOutput struct {
	Return  bool   `xml:"return"`
	GroupID string `xml:"groupId"`
}

func (s api) deleteGroup(ctx context.Context, call *operation.Call, in *deleteGroupInput) (*deleteGroupOutput, error) {
	out := &deleteGroupOutput{Return: true}
	err := s.write(ctx, call, in.DryRun, func(tx Tx) error {
		g, err := groupRef{in.GroupId, in.GroupName}.find(ctx, tx, call.Scope)
		if err != nil {
			return err
		}
		if g.Name == "default" {
			return fault.New("CannotDelete", `the specified group: "%s" name: "default" cannot be deleted by a user`, g.ID)
		}
		out.GroupID = g.ID
		if err := mustBeUnused(ctx, tx, g); err != nil {
			return err
		}
		return discard(ctx, tx, g)
	})
	return out, err
}

func mustBeUnused(ctx context.Context, tx Tx, g *Group) error {
	used, err := groupInUse(ctx, tx, g.Scope, g.ID)
	if err == nil && used {
		err = fault.New("DependencyViolation", "resource %s has a dependent object", g.ID)
	}
	return err
}

// discard deletes a group, and retired groups that only its rules still used.
func discard(ctx context.Context, tx Tx, g *Group) error {
	if err := tx.DeleteGroup(g.Scope, g.ID); err != nil {
		return err
	}
	return sweep(ctx, tx, g.Scope)
}

// sweep deletes retired groups that are no longer used. It is called after every change that may have removed a last
// use.
func sweep(ctx context.Context, tx Tx, scope arn.Scope) error {
	all, err := tx.Groups(ctx, scope)
	if err != nil {
		return err
	}
	for _, g := range all {
		if !g.Retired {
			continue
		}
		used, err := groupInUse(ctx, tx, scope, g.ID)
		if err != nil {
			return err
		}
		if !used {
			return discard(ctx, tx, g)
		}
	}
	return nil
}
