package diagnosis

import (
	"slices"

	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
)

// markAffected corrects the links that have no finding of their own, but whose calls fail. The APIs
// keep reporting CONNECTED and ACTIVE during such faults.
func (c *chain) markAffected(links []Link) {
	broken := func(names ...string) bool {
		return slices.ContainsFunc(links, func(l Link) bool {
			return l.State == StateBroken && slices.Contains(names, l.Name)
		})
	}
	callsFail := c.Use.Value != nil || c.proxyCallsFail()

	for i := range links {
		l := &links[i]
		switch {
		case l.State != StateWell:
		case l.Name == LinkStore && broken(LinkCluster, LinkNetwork, LinkHsms, LinkUser, LinkProxy, LinkManager):
			l.mark(StateBroken, "but its requests fail")
		case (l.Name == LinkStore || l.Name == LinkKeys) && callsFail:
			l.mark(StateAtRisk, "but some requests fail")

		case l.Name == LinkCluster && broken(LinkHsms):
			l.mark(StateCutOff, "but KMS cannot use its HSMs")
		case l.Name == LinkCluster && c.cluster().State == hsmtypes.ClusterStateDegraded:
			l.State = StateAtRisk
		case l.Name == LinkHsms && c.connected() && broken(LinkNetwork):
			l.mark(StateCutOff, "but KMS cannot reach them")
		case l.Name == LinkHsms && len(unreachableHsm(c)) > 0:
			l.mark(StateAtRisk, "but KMS cannot reach all of them")
		case l.Name == LinkHsms && c.hsmsUnverified():
			l.mark(StateUnknown, "but they could not be queried")
		case l.Name == LinkUser && c.connected() && broken(LinkNetwork, LinkHsms):
			l.skip("not locked, but its login cannot be tested")

		case l.Name == LinkProxy && broken(LinkStore):
			l.skip("depends on the key store")
		case l.Name == LinkManager && (c.Proxy.Value.Failure != nil || callsFail && !c.Proxy.Known()):
			l.skip("depends on the proxy")
		}
	}
}

func (l *Link) mark(state, reason string) {
	l.State = state
	l.Text += ", " + reason
}

// proxyCallsFail reports whether requests recently timed out or were throttled at an XKS proxy.
func (c *chain) proxyCallsFail() bool {
	return c.external() && slices.ContainsFunc(c.sightings(), func(s sighting) bool {
		return s.shows == inSomeCalls && s.link != LinkKeys
	})
}
