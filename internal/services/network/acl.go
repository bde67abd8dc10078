package network

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strconv"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
)

// lastRule is the number of the entry that ends every ACL. It denies everything and cannot be changed.
const lastRule = 32767

// ordered returns the entries of one direction in the order of evaluation, without the last one.
func (a *ACL) ordered(egress bool) []Entry {
	entries := slices.DeleteFunc(slices.Clone(a.Entries), func(e Entry) bool { return e.Egress != egress })
	slices.SortFunc(entries, func(x, y Entry) int { return cmp.Compare(x.Number, y.Number) })
	return entries
}

// tcp is the protocol number that ACLs use for TCP.
const tcp = "6"

// admits reports whether the ACL allows the traffic on every port of the range. The first matching entry decides for
// each port. Without a match the port is denied.
func (a *ACL) admits(egress bool, peer netip.Addr, t Ports) bool {
	undecided := []Ports{t}
	for _, e := range a.ordered(egress) {
		if !e.CIDR.Contains(peer) || (e.Protocol != all && e.Protocol != tcp) {
			continue
		}
		decided := Ports{0, 65535}
		if e.Protocol == tcp {
			decided = Ports{e.FromPort, e.ToPort}
		}
		rest := without(undecided, decided)
		if e.Deny && !slices.Equal(rest, undecided) {
			return false
		}
		undecided = rest
	}
	return len(undecided) == 0
}

// without removes a range of ports from others.
func without(ranges []Ports, cut Ports) []Ports {
	var rest []Ports
	for _, r := range ranges {
		if cut.To < r.From || cut.From > r.To {
			rest = append(rest, r)
			continue
		}
		if r.From < cut.From {
			rest = append(rest, Ports{r.From, cut.From - 1})
		}
		if r.To > cut.To {
			rest = append(rest, Ports{cut.To + 1, r.To})
		}
	}
	return rest
}

type aclItem struct {
	ID           string            `xml:"networkAclId"`
	VpcID        string            `xml:"vpcId"`
	Default      bool              `xml:"default"`
	OwnerID      string            `xml:"ownerId"`
	Entries      []entryItem       `xml:"entrySet"`
	Associations []associationItem `xml:"associationSet"`
	Tags         []Tag             `xml:"tagSet"`
}

type entryItem struct {
	Number   int        `xml:"ruleNumber"`
	Protocol string     `xml:"protocol"`
	Action   string     `xml:"ruleAction"`
	Egress   bool       `xml:"egress"`
	CIDR     *string    `xml:"cidrBlock"`
	CIDRv6   *string    `xml:"ipv6CidrBlock"`
	ICMP     *icmpItem  `xml:"icmpTypeCode"`
	Ports    *portsItem `xml:"portRange"`
}

type icmpItem struct {
	Code int `xml:"code"`
	Type int `xml:"type"`
}

type portsItem struct {
	From int `xml:"from"`
	To   int `xml:"to"`
}

type associationItem struct {
	ID       string `xml:"networkAclAssociationId"`
	ACLID    string `xml:"networkAclId"`
	SubnetID string `xml:"subnetId"`
}

// associatedACL is an ACL with its subnets.
type associatedACL struct {
	*ACL
	subnets []*Subnet
}

func (a associatedACL) entries(of func(Entry) string) []string {
	values := []string{of(Entry{Number: lastRule, Protocol: all, Deny: true, CIDR: everywhere})}
	return append(values, operation.Each(a.Entries, of)...)
}

var aclKind = kind[associatedACL]{
	id:   func(a associatedACL) string { return a.ID },
	tags: func(a associatedACL) []Tag { return a.Tags },
	attributes: map[string]func(associatedACL) []string{
		"network-acl-id": func(a associatedACL) []string { return []string{a.ID} },
		"vpc-id":         func(a associatedACL) []string { return []string{a.VpcID} },
		"default":        func(a associatedACL) []string { return yesNo(a.Default) },
		"owner-id":       func(a associatedACL) []string { return []string{a.Scope.Account} },

		"association.association-id": func(a associatedACL) []string {
			return operation.Each(a.subnets, func(s *Subnet) string { return s.Association })
		},
		"association.network-acl-id": func(a associatedACL) []string {
			return operation.Each(a.subnets, func(s *Subnet) string { return s.ACL })
		},
		"association.subnet-id": func(a associatedACL) []string {
			return operation.Each(a.subnets, func(s *Subnet) string { return s.ID })
		},

		"entry.rule-number": func(a associatedACL) []string {
			return a.entries(func(e Entry) string { return strconv.Itoa(e.Number) })
		},
		"entry.protocol":    func(a associatedACL) []string { return a.entries(func(e Entry) string { return e.Protocol }) },
		"entry.rule-action": func(a associatedACL) []string { return a.entries(Entry.action) },
		"entry.egress": func(a associatedACL) []string {
			return a.entries(func(e Entry) string { return strconv.FormatBool(e.Egress) })
		},
		"entry.cidr": func(a associatedACL) []string { return a.entries(func(e Entry) string { return e.CIDR.String() }) },
	},
	missing: unknownID("InvalidNetworkAclID.NotFound", "networkAcl"),
}

func (e Entry) action() string {
	if e.Deny {
		return "deny"
	}
	return "allow"
}

func (e Entry) item() entryItem {
	i := entryItem{Number: e.Number, Protocol: e.Protocol, Action: e.action(), Egress: e.Egress}
	block := e.CIDR.String()
	if e.CIDR.Addr().Is6() {
		i.CIDRv6 = &block
	} else {
		i.CIDR = &block
	}
	switch e.Protocol {
	case "1", "58":
		i.ICMP = &icmpItem{e.ICMPCode, e.ICMPType}
	case "6", "17":
		i.Ports = &portsItem{e.FromPort, e.ToPort}
	}
	return i
}

func (a associatedACL) item() aclItem {
	shown := aclItem{
		ID: a.ID, VpcID: a.VpcID, Default: a.Default, OwnerID: a.Scope.Account, Entries: []entryItem{},
		Associations: []associationItem{}, Tags: list(a.Tags),
	}
	for _, egress := range []bool{true, false} {
		shown.Entries = append(shown.Entries, operation.Each(a.ordered(egress), Entry.item)...)
		last := Entry{Egress: egress, Number: lastRule, Protocol: all, Deny: true, CIDR: everywhere}
		shown.Entries = append(shown.Entries, last.item())
	}
	for _, s := range a.subnets {
		shown.Associations = append(shown.Associations, associationItem{s.Association, a.ID, s.ID})
	}
	return shown
}

type describeACLsInput struct {
	NetworkAclId []string
	listing
}

type describeACLsOutput struct {
	ACLs      []aclItem `xml:"networkAclSet"`
	NextToken *string   `xml:"nextToken"`
}

func (s api) describeACLs(ctx context.Context, call *operation.Call, in *describeACLsInput) (*describeACLsOutput, error) {
	acls, err := s.store.ACLs(ctx, call.Scope)
	if err != nil {
		return nil, err
	}
	subnets, err := s.store.Subnets(ctx, call.Scope)
	if err != nil {
		return nil, err
	}
	all := make([]associatedACL, len(acls))
	for n, a := range acls {
		all[n] = associatedACL{a, subnetsOf(a, subnets)}
	}
	page, next, err := aclKind.selectFrom(all, in.NetworkAclId, in.listing)
	return &describeACLsOutput{operation.Each(page, associatedACL.item), operation.Optional(next)}, err
}

func subnetsOf(a *ACL, all []*Subnet) []*Subnet {
	return slices.DeleteFunc(slices.Clone(all), func(s *Subnet) bool { return s.ACL != a.ID })
}

func readACL(ctx context.Context, r Reader, scope arn.Scope, id string) (*ACL, error) {
	a, err := r.ACL(ctx, scope, id)
	if isMissing(err) {
		err = aclKind.missing(id)
	}
	return a, err
}

// defaultACLOf returns the ACL that new subnets of a VPC get.
func defaultACLOf(ctx context.Context, r Reader, vpc *VPC) (*ACL, error) {
	acls, err := r.ACLs(ctx, vpc.Scope)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(acls, func(a *ACL) bool { return a.VpcID == vpc.ID && a.Default })
	if at < 0 {
		return nil, fault.ErrNotFound
	}
	return acls[at], nil
}

type createACLInput struct {
	VpcId            string
	TagSpecification []tagSpecification
	DryRun           bool
}

type createACLOutput struct {
	ACL aclItem `xml:"networkAcl"`
}

const maxACLs = 200 // per VPC

func (s api) createACL(ctx context.Context, call *operation.Call, in *createACLInput) (*createACLOutput, error) {
	if err := required(named{"vpcId", in.VpcId}); err != nil {
		return nil, err
	}
	tags, err := tagsFor("network-acl", in.TagSpecification)
	if err != nil {
		return nil, err
	}
	a := &ACL{Scope: call.Scope, ID: newID("acl"), VpcID: in.VpcId, Tags: tags}
	err = s.write(ctx, call, in.DryRun, func(tx Tx) error {
		call.Event.Response.Add("networkAclId", a.ID)
		if _, err := readVPC(ctx, tx, a.Scope, a.VpcID); err != nil {
			return err
		}
		all, err := tx.ACLs(ctx, a.Scope)
		if err != nil {
			return err
		}
		if len(slices.DeleteFunc(all, func(o *ACL) bool { return o.VpcID != a.VpcID })) >= maxACLs {
			return overLimit("NetworkAclLimitExceeded", "network ACLs")
		}
		return tx.InsertACL(a)
	})
	return &createACLOutput{associatedACL{a, nil}.item()}, err
}

type deleteACLInput struct {
	NetworkAclId string
	DryRun       bool
}

func (s api) deleteACL(ctx context.Context, call *operation.Call, in *deleteACLInput) (*operation.Void, error) {
	if err := required(named{"networkAclId", in.NetworkAclId}); err != nil {
		return nil, err
	}
	return nil, s.write(ctx, call, in.DryRun, func(tx Tx) error {
		a, err := readACL(ctx, tx, call.Scope, in.NetworkAclId)
		if err != nil {
			return err
		}
		if a.Default {
			return fault.New("CannotDelete", "cannot delete default network ACL %s", a.ID)
		}
		subnets, err := tx.Subnets(ctx, a.Scope)
		if err != nil {
			return err
		}
		if len(subnetsOf(a, subnets)) > 0 {
			return dependency("networkAcl", a.ID)
		}
		return tx.DeleteACL(a.Scope, a.ID)
	})
}

type replaceAssociationInput struct {
	AssociationId string
	NetworkAclId  string
	DryRun        bool
}

type replaceAssociationOutput struct {
	ID string `xml:"newAssociationId"`
}

func (s api) replaceAssociation(ctx context.Context, call *operation.Call, in *replaceAssociationInput) (*replaceAssociationOutput, error) {
	if err := required(named{"associationId", in.AssociationId}, named{"networkAclId", in.NetworkAclId}); err != nil {
		return nil, err
	}
	out := &replaceAssociationOutput{newID("aclassoc")}
	err := s.write(ctx, call, in.DryRun, func(tx Tx) error {
		call.Event.Response.Add("newAssociationId", out.ID)
		subnets, err := tx.Subnets(ctx, call.Scope)
		if err != nil {
			return err
		}
		at := slices.IndexFunc(subnets, func(s *Subnet) bool { return s.Association == in.AssociationId })
		if at < 0 {
			return fault.New("InvalidAssociationID.NotFound", "The association ID '%s' does not exist", in.AssociationId)
		}
		a, err := readACL(ctx, tx, call.Scope, in.NetworkAclId)
		if err != nil {
			return err
		}
		subnet := subnets[at]
		if a.VpcID != subnet.VpcID {
			return fault.New("InvalidParameterValue", "Network ACL %s and subnet %s belong to different networks", a.ID, subnet.ID)
		}
		subnet.ACL, subnet.Association = a.ID, out.ID
		return tx.UpdateSubnet(subnet)
	})
	return out, err
}
