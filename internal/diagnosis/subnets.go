package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/services/network"
)

// subnetMapping maps the cluster's Availability Zones to its subnets.
func (c *chain) subnetMapping() map[string]string {
	if c.cluster() == nil {
		return nil
	}
	return c.cluster().SubnetMapping
}

// subnetIDs returns the IDs of the cluster's subnets, sorted.
func (c *chain) subnetIDs() []string { return slices.Sorted(maps.Values(c.subnetMapping())) }

// subnets returns the cluster's subnets that exist.
func (c *chain) subnets() []Subnet {
	var all []Subnet
	for _, id := range c.subnetIDs() {
		if s := c.subnet(id); s != nil {
			all = append(all, *s)
		}
	}
	return all
}

func (c *chain) subnet(id string) *Subnet {
	at := slices.IndexFunc(c.Network.Value.Subnets, func(s Subnet) bool { return s.ID == id })
	if at < 0 {
		return nil
	}
	return &c.Network.Value.Subnets[at]
}

// lacksSubnet reports whether a subnet is known not to exist.
func (c *chain) lacksSubnet(id string) bool {
	wereRead := c.Network.Known() || len(c.Network.Value.Subnets) > 0
	return wereRead && c.subnet(id) == nil
}

func (c *chain) missingSubnets() []string {
	return slices.DeleteFunc(c.subnetIDs(), func(id string) bool { return !c.lacksSubnet(id) })
}

func subnetNotFound(c *chain) []found {
	f := found{evidence: c.status(), needs: needs{reconnect: true, restore: &restoration{current: true}}}
	switch missing := c.missingSubnets(); {
	case len(missing) > 0:
		f.sentence = fmt.Sprintf("The cluster's subnet %s does not exist. "+
			"The key store requires every subnet that the cluster was created with.", strings.Join(missing, ", "))
		f.evidence = append([]Evidence{c.Network.evidence("no subnet " + strings.Join(missing, ", "))}, f.evidence...)
		c.blameDeletion(&f, "deleted "+missing[0], missing[0], "CreateCluster", "DeleteSubnet")
	case !c.Network.Known() && c.failed(kmstypes.ConnectionErrorCodeTypeSubnetNotFound):
		f.sentence = "KMS could not find one of the cluster's subnets."
	default:
		return nil
	}
	return []found{f}
}

// free returns the number of addresses that a connection of the store could use: a connected store gives its own back.
func (c *chain) free(s Subnet) int {
	presumed := c.connected() && !c.Network.Known() // the interfaces may not have been read
	if presumed || slices.ContainsFunc(c.storeInterfaces(), func(i *network.Interface) bool { return i.SubnetID == s.ID }) {
		return s.Free + 1
	}
	return s.Free
}

// fullSubnets returns the subnets in which the store could not get an address.
func (c *chain) fullSubnets() []Subnet {
	return slices.DeleteFunc(c.subnets(), func(s Subnet) bool { return c.free(s) > 0 })
}

func insufficientAddresses(c *chain) []found {
	f := found{evidence: c.status(), needs: needs{reconnect: true}}
	full := c.fullSubnets()
	switch {
	case len(full) > 0:
		for _, s := range full {
			f.needs.full = append(f.needs.full, s.ID)
		}
		f.sentence = fmt.Sprintf("The subnet %s has no free IP addresses. "+
			"The key store needs one in each of the cluster's subnets.", strings.Join(f.needs.full, ", "))
		f.evidence = append([]Evidence{c.Network.evidence("AvailableIpAddressCount 0")}, f.evidence...)
	case !c.Network.Known() && c.failed(kmstypes.ConnectionErrorCodeTypeInsufficientFreeAddressesInSubnet):
		f.sentence = "One of the cluster's subnets had no free IP address for KMS."
	default:
		return nil
	}
	return []found{f}
}

// enoughAddresses is the number of free addresses that AWS recommends in each subnet.
const enoughAddresses = 2

func subnetNearlyFull(c *chain) []found {
	var all []found
	for _, s := range c.subnets() {
		if s.Free < enoughAddresses {
			all = append(all, found{
				sentence: fmt.Sprintf("The subnet %s has %s. Keep at least two free for the key store and new HSMs.",
					s.ID, count(s.Free, "free address")),
				evidence: []Evidence{c.Network.evidence(fmt.Sprintf("AvailableIpAddressCount %d", s.Free))},
				needs:    needs{full: []string{s.ID}},
			})
		}
	}
	return all
}
