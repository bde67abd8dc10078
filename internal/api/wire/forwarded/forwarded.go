// Package forwarded gives requests that come through a trusted proxy the address of their client.
//
// A proxy reports the address either in X-Forwarded-For (headers.go) or with the PROXY protocol (listener.go), and passes the other
// one on as the client wrote it. So the operator names the headers that the proxy sets, and no other header is read.
package forwarded

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"keyward/internal/base/quota"
)

// The values of --proxy-headers.
const (
	headerFor     = "x-forwarded-for"
	headerProto   = "x-forwarded-proto"
	proxyProtocol = "proxy-protocol"
)

// warningsPerSecond limits each kind of warning to one a minute, because clients can cause them.
const warningsPerSecond = 1.0 / 60

// Proxies are the trusted proxies. A nil *Proxies trusts nobody and adds no work to requests.
type Proxies struct {
	networks []netip.Prefix
	protocol bool // they use the PROXY protocol instead of X-Forwarded-For
	proto    bool // they set X-Forwarded-Proto

	own sync.Map // of *ownConn, by the text of the local address

	log              *slog.Logger
	invalid, missing *quota.Limiter // of warnings about headers
}

// New returns the proxies that the values of --trusted-proxies and --proxy-headers describe, or nil if both are empty.
func New(networks, headers []string, log *slog.Logger) (*Proxies, error) {
	switch {
	case len(networks) == 0 && len(headers) == 0:
		return nil, nil
	case len(networks) == 0:
		return nil, errors.New("--proxy-headers applies only to trusted proxies: add their addresses with --trusted-proxies")
	}
	p := &Proxies{log: log, invalid: quota.NewLimiter(warningsPerSecond), missing: quota.NewLimiter(warningsPerSecond)}
	for _, text := range networks {
		network, err := parseNetwork(strings.TrimSpace(text))
		if err != nil {
			return nil, fmt.Errorf("--trusted-proxies: %w", err)
		}
		p.networks = append(p.networks, network)
	}
	var names []string
	for _, name := range headers {
		names = append(names, strings.ToLower(strings.TrimSpace(name)))
	}
	slices.Sort(names)
	switch strings.Join(slices.Compact(names), ",") {
	case headerFor:
	case headerFor + "," + headerProto:
		p.proto = true
	case proxyProtocol:
		p.protocol = true
	default:
		return nil, fmt.Errorf("--trusted-proxies requires you to specify which headers the proxies set, "+
			"because clients can forge all others: use --proxy-headers with one of %q, %q and %q", proxyProtocol, headerFor, headerFor+","+headerProto)
	}
	return p, nil
}

// parseNetwork parses an IP address or a CIDR block.
func parseNetwork(text string) (netip.Prefix, error) {
	if address, err := netip.ParseAddr(text); err == nil && address.Zone() == "" && !address.IsUnspecified() {
		address = address.Unmap()
		return netip.PrefixFrom(address, address.BitLen()), nil
	}
	switch network, err := netip.ParsePrefix(text); {
	case err != nil || network.Addr().Is4In6():
		return netip.Prefix{}, fmt.Errorf("%q is not a proxy's IP address or network: write it like 10.0.0.5 or 10.0.0.0/28", text)
	case network.Bits() == 0:
		return netip.Prefix{}, fmt.Errorf("%s would let every client spoof its address: specify only the proxies", network)
	case network != network.Masked():
		return netip.Prefix{}, fmt.Errorf("%s is ambiguous: write %s for one proxy, or %s for the network", network, network.Addr(), network.Masked())
	default:
		return network, nil
	}
}

// trusts reports whether address is a proxy's. An address with a zone never is, because each link has its own host of that address.
func (p *Proxies) trusts(address netip.Addr) bool {
	address = address.Unmap()
	return slices.ContainsFunc(p.networks, func(n netip.Prefix) bool { return n.Contains(address) })
}

// peer returns the address in the text of a net.Addr, and whether it is a proxy's.
func (p *Proxies) peer(remote string) (_ netip.AddrPort, trusted bool) {
	peer, err := netip.ParseAddrPort(remote)
	return peer, err == nil && p.trusts(peer.Addr())
}

func (p *Proxies) warn(limit *quota.Limiter, message string, args ...any) {
	if limit.Admit(time.Now()) {
		p.log.Warn(message, args...)
	}
}
