package network

import (
	"context"
	"net/netip"
	"slices"
	"strconv"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
)

type entryInput struct {
	NetworkAclId  string
	RuleNumber    *int
	Protocol      string
	RuleAction    string
	Egress        *bool
	CidrBlock     string
	Ipv6CidrBlock string
	PortRange     *struct{ From, To *int }
	Icmp          *struct{ Type, Code *int }
	DryRun        bool
}

// checkTarget checks the members that identify an entry: ACL, number and direction.
func (in *entryInput) checkTarget() error {
	switch {
	case in.NetworkAclId == "":
		return missing("networkAclId")
	case in.RuleNumber == nil:
		return missing("ruleNumber")
	case in.Egress == nil:
		return missing("egress")
	case *in.RuleNumber < 1 || *in.RuleNumber >= lastRule:
		return invalidValue(*in.RuleNumber, "ruleNumber", "Rulenumber must be in range 1..32766")
	}
	return nil
}

// entry returns the entry that the request describes.
func (in *entryInput) entry() (Entry, error) {
	if err := in.checkTarget(); err != nil {
		return Entry{}, err
	}
	if err := required(named{"protocol", in.Protocol}, named{"ruleAction", in.RuleAction}); err != nil {
		return Entry{}, err
	}
	e := Entry{Egress: *in.Egress, Number: *in.RuleNumber}
	switch in.RuleAction {
	case "allow":
	case "deny":
		e.Deny = true
	default:
		return e, invalidValue(in.RuleAction, "ruleAction", "Use allow or deny.")
	}
	if err := in.block(&e); err != nil {
		return e, err
	}
	return e, in.traffic(&e)
}

func (in *entryInput) block(e *Entry) error {
	if in.CidrBlock != "" && in.Ipv6CidrBlock != "" {
		return fault.New("InvalidParameterCombination", "The parameter cidrBlock cannot be used with the parameter ipv6CidrBlock")
	}
	text, v6 := in.CidrBlock, false
	if text == "" {
		text, v6 = in.Ipv6CidrBlock, true
	}
	if text == "" {
		return missing("cidrBlock")
	}
	block, err := netip.ParsePrefix(text)
	if err != nil || block.Addr().Is6() != v6 {
		return invalidValue(text, "cidrBlock", "This is not a valid CIDR block.")
	}
	e.CIDR = block.Masked()
	return nil
}

// traffic parses protocol and ports. Unlike in security groups, protocols are numbers only.
func (in *entryInput) traffic(e *Entry) error {
	n, err := strconv.Atoi(in.Protocol)
	if err != nil || n < -1 || n > 255 {
		return invalidValue(in.Protocol, "protocol", "Unknown protocol.")
	}
	e.Protocol = strconv.Itoa(n) // removes leading zeros and signs
	switch e.Protocol {
	case "6", "17":
		if in.PortRange == nil || in.PortRange.From == nil || in.PortRange.To == nil {
			return missing("portRange")
		}
		e.FromPort, e.ToPort = *in.PortRange.From, *in.PortRange.To
		if e.FromPort < 0 || e.ToPort > 65535 || e.FromPort > e.ToPort {
			return fault.New("InvalidParameterValue", "Invalid port range (%d:%d).", e.FromPort, e.ToPort)
		}
	case "1", "58":
		if in.Icmp == nil || in.Icmp.Type == nil || in.Icmp.Code == nil {
			return missing("icmpTypeCode")
		}
		e.ICMPType, e.ICMPCode = *in.Icmp.Type, *in.Icmp.Code
	}
	return nil
}

// at returns the index of an entry, or -1.
func (a *ACL) at(egress bool, number int) int {
	return slices.IndexFunc(a.Entries, func(e Entry) bool { return e.Egress == egress && e.Number == number })
}

// editACL changes the entries of the ACL that a request names.
func (s api) editACL(ctx context.Context, call *operation.Call, in *entryInput, fn func(*ACL) error) error {
	return s.write(ctx, call, in.DryRun, func(tx Tx) error {
		a, err := readACL(ctx, tx, call.Scope, in.NetworkAclId)
		if err != nil {
			return err
		}
		if err := fn(a); err != nil {
			return err
		}
		return tx.UpdateACL(a)
	})
}

const maxEntries = 40 // per direction of an ACL

func (s api) createEntry(ctx context.Context, call *operation.Call, in *entryInput) (*operation.Void, error) {
	e, err := in.entry()
	if err != nil {
		return nil, err
	}
	return nil, s.editACL(ctx, call, in, func(a *ACL) error {
		if at := a.at(e.Egress, e.Number); at >= 0 {
			if a.Entries[at] == e {
				return nil
			}
			return fault.New("NetworkAclEntryAlreadyExists", "The network acl entry identified by %d already exists.", e.Number)
		}
		if len(a.ordered(e.Egress)) >= maxEntries {
			return overLimit("NetworkAclEntryLimitExceeded", "network ACL entries")
		}
		a.Entries = append(a.Entries, e)
		return nil
	})
}

func (s api) replaceEntry(ctx context.Context, call *operation.Call, in *entryInput) (*operation.Void, error) {
	e, err := in.entry()
	if err != nil {
		return nil, err
	}
	return nil, s.editACL(ctx, call, in, func(a *ACL) error {
		at := a.at(e.Egress, e.Number)
		if at < 0 {
			return a.noEntry(e.Egress, e.Number)
		}
		a.Entries[at] = e
		return nil
	})
}

func (s api) deleteEntry(ctx context.Context, call *operation.Call, in *entryInput) (*operation.Void, error) {
	if err := in.checkTarget(); err != nil {
		return nil, err
	}
	return nil, s.editACL(ctx, call, in, func(a *ACL) error {
		at := a.at(*in.Egress, *in.RuleNumber)
		if at < 0 {
			return a.noEntry(*in.Egress, *in.RuleNumber)
		}
		a.Entries = slices.Delete(a.Entries, at, at+1)
		return nil
	})
}

func (a *ACL) noEntry(egress bool, number int) error {
	direction := "ingress"
	if egress {
		direction = "egress"
	}
	return fault.New("InvalidNetworkAclEntry.NotFound", "no %s entry with number %d in network ACL %s", direction, number, a.ID)
}
