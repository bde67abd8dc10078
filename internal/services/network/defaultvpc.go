package network

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
)

// awsBlock is the block of AWS's default VPCs (VPC user guide, "Default VPC components").
var awsBlock = netip.MustParsePrefix("172.31.0.0/16")

// On Linux, processes can bind every address of 127.0.0.0/8, so HSMs in a VPC of these addresses can listen on the addresses of
// their interfaces. Blocks near 127.0.0.0 are used by other software, such as resolvers.
const (
	firstBlock = 16
	lastBlock  = 254
)

// LoopbackBlock returns a random block 127.x.0.0/16 for a default VPC, so that installations rarely have the same one.
func LoopbackBlock() netip.Prefix {
	x := firstBlock + rand.IntN(lastBlock-firstBlock+1)
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{127, byte(x), 0, 0}), 16)
}

// zoneLetters are the letters of a Region's Availability Zones.
const zoneLetters = "abc"

// defaultSubnetBits is the prefix length of a default subnet, as in AWS's default VPC.
const defaultSubnetBits = 20

// withDefaultVPC lets every operation find the default VPC of the caller's account.
func (s api) withDefaultVPC(rows []operation.Row) []operation.Row {
	for i, row := range rows {
		rows[i].Invoke = func(ctx context.Context, c *operation.Call, in any) (any, error) {
			if err := s.initDefaultVPC(ctx, c.Scope); err != nil {
				return nil, err
			}
			return row.Invoke(ctx, c, in)
		}
	}
	return rows
}

// maxRegions is the number of Regions in which an account gets default VPCs. AWS has fewer, but callers can invent Regions, even without
// permission for EC2.
const maxRegions = 100

var errTooManyRegions = errors.New("network: the account uses too many Regions for another default VPC")

// initDefaultVPC creates the default VPC that AWS gives each account in every Region, when the account first uses EC2 in the Region. If
// users delete it, only CreateDefaultVpc creates another one.
func (s *Service) initDefaultVPC(ctx context.Context, scope arn.Scope) error {
	if _, done := s.initialised.Load(scope); done {
		return nil
	}
	err := s.change(ctx, scope, nil, func(tx Tx) error {
		if first, err := tx.FirstUse(scope); err != nil || !first {
			return err
		}
		if n, err := tx.UsedRegions(scope.Account); err != nil || n > maxRegions {
			return cmp.Or(err, errTooManyRegions)
		}
		if _, err := defaultVPC(ctx, tx, scope); !isMissing(err) { // earlier releases created one in the first Region
			return err
		}
		_, err := s.insertDefaultVPC(ctx, tx, scope)
		return err
	})
	if errors.Is(err, errTooManyRegions) {
		return nil // and nothing is stored or remembered
	}
	if err == nil {
		s.initialised.Store(scope, true)
	}
	return err
}

// insertDefaultVPC adds a default VPC with a subnet in each Availability Zone.
func (s *Service) insertDefaultVPC(ctx context.Context, tx Tx, scope arn.Scope) (*VPC, error) {
	vpc := &VPC{Scope: scope, ID: newID("vpc"), CIDR: s.defaultBlock(), Default: true, DNS: DNS{Support: true, Hostnames: true}}
	if err := insertVPC(tx, vpc); err != nil {
		return nil, err
	}
	for _, letter := range zoneLetters {
		if _, err := insertDefaultSubnet(ctx, tx, vpc, scope.Region+string(letter)); err != nil {
			return nil, err
		}
	}
	return vpc, nil
}

// insertDefaultSubnet adds a zone's default subnet, with the first free addresses of the default VPC.
func insertDefaultSubnet(ctx context.Context, tx Tx, vpc *VPC, zone string) (*Subnet, error) {
	all, err := tx.Subnets(ctx, vpc.Scope)
	if err != nil {
		return nil, err
	}
	taken := func(block netip.Prefix) bool {
		return slices.ContainsFunc(all, func(o *Subnet) bool { return o.VpcID == vpc.ID && o.CIDR.Overlaps(block) })
	}
	block := netip.PrefixFrom(vpc.CIDR.Addr(), defaultSubnetBits)
	for next := block; vpc.CIDR.Contains(next.Addr()); next = netip.PrefixFrom(offset(next.Addr(), size(next)), defaultSubnetBits) {
		if !taken(next) {
			block = next
			break
		}
	}
	subnet := &Subnet{
		Scope: vpc.Scope, ID: newID("subnet"), VpcID: vpc.ID, CIDR: block, Default: true,
		Options: SubnetOptions{MapPublicIP: true, HostnameType: ipName}, Association: newID("aclassoc"),
	}
	return subnet, insertSubnet(ctx, tx, subnet, zone, "")
}

func defaultVPC(ctx context.Context, r Reader, scope arn.Scope) (*VPC, error) {
	all, err := r.VPCs(ctx, scope)
	if err != nil {
		return nil, err
	}
	for _, v := range all {
		if v.Default {
			return v, nil
		}
	}
	return nil, fault.ErrNotFound
}

// DefaultSubnets returns the IDs of the default VPC's subnets, sorted by zone.
func (s *Service) DefaultSubnets(ctx context.Context, scope arn.Scope) ([]string, error) {
	if err := s.initDefaultVPC(ctx, scope); err != nil {
		return nil, err
	}
	all, err := s.store.Subnets(ctx, scope)
	if err != nil {
		return nil, err
	}
	var ids []string
	for _, letter := range zoneLetters {
		for _, subnet := range all {
			if subnet.Default && subnet.Zone == scope.Region+string(letter) {
				ids = append(ids, subnet.ID)
			}
		}
	}
	return ids, nil
}

type createDefaultVpcInput struct {
	DryRun bool
}

func (s api) createDefaultVpc(ctx context.Context, call *operation.Call, in *createDefaultVpcInput) (*createVpcOutput, error) {
	var vpc *VPC
	err := s.write(ctx, call, in.DryRun, func(tx Tx) error {
		_, err := defaultVPC(ctx, tx, call.Scope)
		if err == nil {
			return fault.New("DefaultVpcAlreadyExists", "A Default VPC already exists for this account in this region.")
		}
		if !isMissing(err) {
			return err
		}
		if vpc, err = s.insertDefaultVPC(ctx, tx, call.Scope); err != nil {
			return err
		}
		call.Event.Response.Add("vpcId", vpc.ID)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return vpc.created(), nil
}

type createDefaultSubnetInput struct {
	AvailabilityZone   string
	AvailabilityZoneId string
	Ipv6Native         bool
	DryRun             bool
}

func (s api) createDefaultSubnet(ctx context.Context, call *operation.Call, in *createDefaultSubnetInput) (*createSubnetOutput, error) {
	if in.AvailabilityZone == "" && in.AvailabilityZoneId == "" {
		return nil, missing("availabilityZone")
	}
	if in.Ipv6Native {
		return nil, invalidValue(true, "ipv6Native", "IPv6 addresses are not available.")
	}
	zone, err := chooseZone(call.Scope.Region, in.AvailabilityZone, in.AvailabilityZoneId, 0)
	if err != nil {
		return nil, err
	}
	var subnet *Subnet
	err = s.write(ctx, call, in.DryRun, func(tx Tx) error {
		vpc, err := defaultVPC(ctx, tx, call.Scope)
		if isMissing(err) {
			return fault.New("DefaultVpcDoesNotExist", "No default VPC exists for this account in this region.")
		}
		if err != nil {
			return err
		}
		all, err := tx.Subnets(ctx, call.Scope)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(all, func(o *Subnet) bool { return o.Default && o.Zone == zone }) {
			return fault.New("DefaultSubnetAlreadyExistsInAvailabilityZone", "A default subnet already exists in the Availability Zone '%s'.", zone)
		}
		if subnet, err = insertDefaultSubnet(ctx, tx, vpc, zone); err != nil {
			return err
		}
		call.Event.Response.Add("subnetId", subnet.ID)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return subnet.created(), nil
}
