package xks

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"

	"keyward/internal/base/internet"
)

// Whoever may create a key store chooses a host to which the KMS sends requests, and learns from the exception what listens there. So a
// Network reaches only port 443 of public addresses, as AWS does, and the places that its operator has named in routes.

// Network is the way from a KMS to proxies. The zero value reaches the public internet.
type Network struct {
	// Routes has the place of a proxy, as ADDRESS:PORT, by the host of its endpoint in lower case. See ParseRoutes.
	Routes map[string]string
	// Roots returns the trusted CAs for each new connection; nil stands for the system's.
	Roots func() *x509.CertPool
	// Timeout limits a request, from dialling to the last byte of the answer. The default is AWS's 250 ms.
	Timeout time.Duration
	// Resolve and Dial replace the system's resolver and dialler.
	Resolve func(ctx context.Context, network, host string) ([]netip.Addr, error)
	Dial    func(ctx context.Context, network, address string) (net.Conn, error)
}

func (n *Network) timeout() time.Duration { return cmp.Or(n.Timeout, 250*time.Millisecond) }

func (n *Network) roots() *x509.CertPool {
	if n.Roots == nil {
		return nil
	}
	return n.Roots()
}

// forbidden has addresses that not even a route reaches. Among them are the services that hand out a cloud machine's credentials.
var forbidden = internet.Prefixes("0.0.0.0/8", "169.254.0.0/16", "100.100.100.200/32", "168.63.129.16/32", "224.0.0.0/3")

// checkAddress returns an error if no proxy may be at an address.
func checkAddress(a netip.Addr, routed bool) error {
	switch {
	case !a.Is4():
		return fmt.Errorf("%s is not an IPv4 address", a)
	case internet.Contains(forbidden, a):
		return fmt.Errorf("%s is a link-local or reserved address, which is not allowed for a proxy", a)
	case !routed && !internet.IsPublic(a):
		return fmt.Errorf("%s is not a public address: allow it with --xks-route HOST=%[1]s:443", a)
	}
	return nil
}

var hostPattern = regexp.MustCompile(`^[a-z0-9.-]+$`)

// ParseRoutes reads routes of the form HOST=ADDRESS:PORT. The address may be a name.
func ParseRoutes(texts []string) (map[string]string, error) {
	routes := make(map[string]string)
	for _, text := range texts {
		host, place, _ := strings.Cut(strings.ToLower(text), "=")
		address, port, _ := net.SplitHostPort(place)
		number, err := strconv.ParseUint(port, 10, 16)
		if err != nil || number == 0 || !hostPattern.MatchString(host) || !hostPattern.MatchString(address) {
			return nil, fmt.Errorf("%q is not a host with an IPv4 address or a name, and a port, such as xks.example.com=10.0.0.5:8443", text)
		}
		if a, err := netip.ParseAddr(address); err == nil {
			if err := checkAddress(a, true); err != nil {
				return nil, err
			}
		}
		if routes[host] != "" {
			return nil, fmt.Errorf("%s has two routes: for several proxies, use a name that resolves to all their addresses", host)
		}
		routes[host] = place
	}
	return routes, nil
}

func hostOf(endpoint string) string { return strings.ToLower(strings.TrimPrefix(endpoint, "https://")) }

// Accepts reports whether an endpoint has a full domain name or a route.
func (n *Network) Accepts(endpoint string) bool {
	host := hostOf(endpoint)
	_, err := netip.ParseAddr(host)
	return n.Routes[host] != "" || err != nil && strings.Contains(strings.Trim(host, "."), ".")
}

// places returns where a host may be dialled. They are addresses, so a name cannot change its meaning after the check.
func (n *Network) places(ctx context.Context, host string) (allowed []string, err error) {
	route, routed := n.Routes[host]
	host, port, err := net.SplitHostPort(cmp.Or(route, host+":443"))
	if err != nil {
		return nil, &Failure{Unreachable, err}
	}
	all, err := n.resolve(ctx, host)
	if dns, ok := errors.AsType[*net.DNSError](err); ok && !dns.IsNotFound {
		return nil, &Failure{Broken, err}
	}
	for _, a := range all {
		if err = checkAddress(a.Unmap(), routed); err == nil {
			allowed = append(allowed, net.JoinHostPort(a.Unmap().String(), port))
		}
	}
	if len(allowed) == 0 { // a refused address looks like a closed port, so callers learn nothing about it
		return nil, &Failure{Unreachable, cmp.Or(err, fmt.Errorf("%s has no address", host))}
	}
	return allowed, nil
}

func (n *Network) resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	if a, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{a}, nil
	}
	if n.Resolve != nil {
		return n.Resolve(ctx, "ip4", host)
	}
	return net.DefaultResolver.LookupNetIP(ctx, "ip4", host)
}

// dial connects to the first place that accepts. All but the last get a part of a request's time, so that a silent one does not hide the others.
func (n *Network) dial(ctx context.Context, places []string) (conn net.Conn, err error) {
	dial := n.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	last := len(places) - 1
	for _, place := range places[:last] {
		part, cancel := context.WithTimeout(ctx, n.timeout()/2)
		conn, err = dial(part, "tcp4", place)
		cancel()
		if err == nil {
			return conn, nil
		}
	}
	if conn, err = dial(ctx, "tcp4", places[last]); err != nil {
		return nil, &Failure{Unreachable, err}
	}
	return conn, nil
}
