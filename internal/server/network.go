package server

import (
	"context"
	"net"
	"net/netip"

	"keyward/internal/services/network"
)

// openNetwork starts the networks. block chooses the addresses of default VPCs; nil stands for AWS's.
func (i *core) openNetwork(block func() netip.Prefix) {
	i.network = network.New(network.Config{
		Store: i.data.DB.Network(), Now: i.clock.Now, Connect: i.connectToHsm, DefaultBlock: block, Log: i.common.Log,
	})
}

// connectToHsm connects a key store's network interface to an HSM's. Only HSMs have processes behind their interfaces.
func (i *core) connectToHsm(ctx context.Context, from, to *network.Interface, port int) (net.Conn, error) {
	return i.hsms.Addresses().Dial(ctx, to.VpcID, to.Address.String(), port, from.Address.String())
}
