package keystore

// A new key needs two active HSMs in different Availability Zones, so that the loss of one HSM or zone does not lose the key. A new key store
// needs them too. Existing keys work with one HSM.
const (
	hsmsOfNewKey = 2
	needTwoHsms  = "The CloudHSM cluster must have at least two active HSMs, each in a different Availability Zone."
)

// canCreateKeys reports whether the cluster has active HSMs in enough Availability Zones.
func (c *Cluster) canCreateKeys() bool {
	zones := make(map[string]bool)
	for _, h := range c.Hsms {
		zones[h.Zone] = true
	}
	return len(zones) >= hsmsOfNewKey
}
