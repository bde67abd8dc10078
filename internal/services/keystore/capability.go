package keystore

// capability says what a connected store can do with the active HSMs of its cluster. The ConnectionState does not show
// it: it stays CONNECTED until a user disconnects the store.
type capability int32

const (
	unrestricted capability = iota
	useOnly                 // creating a key requires HSMs in two Availability Zones
	unusable
)

func (c *Cluster) capability() capability {
	switch {
	case !c.Serving || len(c.Hsms) == 0:
		return unusable
	case !c.canCreateKeys():
		return useOnly
	default:
		return unrestricted
	}
}

// report logs a change of the cluster's capability.
func (l *link) report(c *Cluster) {
	now := c.capability()
	if capability(l.capability.Swap(int32(now))) == now {
		return
	}
	log := l.m.log.With(l.record.logAttr(), "cluster", l.record.ClusterID)
	switch now {
	case unusable:
		log.Warn("a connected key store cannot use its keys: the cluster has no active HSM")
	case useOnly:
		log.Warn("a connected key store can use its keys but not create any: all active HSMs of the cluster are in one Availability Zone")
	case unrestricted:
		log.Info("a connected key store can use and create keys again")
	}
}
