package network

import (
	"fmt"
	"slices"
)

// End is one end of a path: an interface with the groups and the ACL that apply to it.
type End struct {
	Interface *Interface
	Groups    []*Group // of the interface
	ACL       *ACL     // of the interface's subnet
}

// Path leads from the connecting interface to its target.
type Path struct{ From, To End }

// Blocked is returned if the network does not allow a path. The fields after Path describe the rules that block it. They are
// zero if there is no route between the ends.
type Blocked struct {
	Path   Path
	At     End        // whose rules block the traffic
	ACL    bool       // the entries of the subnet's network ACL block it, not the rules of the interface's security groups
	Egress bool       // the rules are for traffic that leaves At
	Peer   *Interface // the other end
	Ports  Ports      // the destination ports of the traffic
}

func (b *Blocked) Error() string {
	return fmt.Sprintf("%s: traffic to %s is not allowed", b.rules(), b.Path.To.Interface.ID)
}

// rules names the rules, for example "the inbound rules of the security groups of eni-…".
func (b *Blocked) rules() string {
	direction := "inbound"
	if b.Egress {
		direction = "outbound"
	}
	switch {
	case b.Peer == nil:
		return fmt.Sprintf("there is no route between %s and %s", b.Path.From.Interface.VpcID, b.Path.To.Interface.VpcID)
	case !b.ACL:
		return fmt.Sprintf("the %s rules of the security groups of %s", direction, b.At.Interface.ID)
	case b.Answers():
		return fmt.Sprintf("the %s entries of %s (%s), for answers", direction, b.At.ACL.ID, b.At.Interface.SubnetID)
	default:
		return fmt.Sprintf("the %s entries of %s (%s)", direction, b.At.ACL.ID, b.At.Interface.SubnetID)
	}
}

// Answers reports whether only the answers are blocked.
func (b *Blocked) Answers() bool { return b.Ports == ephemeral }

// Ports is a range of TCP ports.
type Ports struct{ From, To int }

// ephemeral are the source ports of connections (VPC user guide, "Ephemeral ports"). The client chooses one, so network
// ACLs must allow answers to all of them.
var ephemeral = Ports{1024, 65535}

// Check returns a *Blocked unless the network allows a TCP connection to the port. Security groups allow answers
// implicitly. Network ACLs do not, but they apply only between subnets.
func (p Path) Check(port int) error {
	from, to, there := p.From.Interface, p.To.Interface, Ports{port, port}
	if from.VpcID != to.VpcID {
		return &Blocked{Path: p}
	}
	for _, b := range []Blocked{
		{At: p.From, Egress: true, Peer: to, Ports: there},
		{At: p.To, Egress: false, Peer: from, Ports: there},
		{ACL: true, At: p.From, Egress: true, Peer: to, Ports: there},
		{ACL: true, At: p.To, Egress: false, Peer: from, Ports: there},
		{ACL: true, At: p.To, Egress: true, Peer: from, Ports: ephemeral},
		{ACL: true, At: p.From, Egress: false, Peer: to, Ports: ephemeral},
	} {
		if b.ACL && from.SubnetID == to.SubnetID {
			return nil
		}
		if !b.allowed() {
			b.Path = p
			return &b
		}
	}
	return nil
}

// allowed reports whether the rules that b names allow the traffic.
func (b *Blocked) allowed() bool {
	if b.ACL {
		return b.At.ACL.admits(b.Egress, b.Peer.Address, b.Ports)
	}
	return b.At.admits(b.Egress, b.Peer, b.Ports)
}

// admits reports whether a rule of the end's groups allows the traffic with peer.
func (e End) admits(egress bool, peer *Interface, t Ports) bool {
	return slices.ContainsFunc(e.Groups, func(g *Group) bool {
		return slices.ContainsFunc(g.Rules, func(r Rule) bool { return r.Egress == egress && r.allows(peer, t) })
	})
}

// allows reports whether the rule covers the traffic and the peer. Prefix lists contain no addresses in keyward.
func (r Rule) allows(peer *Interface, t Ports) bool {
	switch r.Protocol {
	case all:
	case "tcp":
		if t.From < r.FromPort || t.To > r.ToPort {
			return false
		}
	default:
		return false
	}
	if r.Group != "" {
		return slices.Contains(peer.Groups, r.Group)
	}
	return r.CIDR.IsValid() && r.CIDR.Contains(peer.Address)
}
