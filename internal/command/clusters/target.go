package clusters

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"keyward/internal/hsm/clusterconfig"
	"keyward/internal/hsm/hsmclient"
)

// Target is a cluster, with the settings for finding and verifying its HSMs. Its ID may be empty until Connect has succeeded, if only addresses of
// HSMs are known.
type Target struct {
	clusterconfig.Config
	Others bool // further clusters are configured

	where      Places
	wanted     string // the ID that the cluster must have, if one was named
	anyCluster bool   // the HSMs may belong to any cluster that the user trusts
	local      folder // of the installation that runs the HSMs; only Configured sets it
}

// TokenLabel returns the label of the cluster's token in PKCS #11. As on AWS, it is hsm1 unless configure-cli set another one.
func (t *Target) TokenLabel() string { return cmp.Or(t.Label, "hsm1") }

// Connect connects to the cluster's HSMs and follows them when HSMs are added or replaced. c has the caller's settings. Connect adds the settings
// that select the HSMs.
func (t *Target) Connect(ctx context.Context, c hsmclient.Config) (*hsmclient.Cluster, error) {
	if err := t.lookUpTrustAnchor(ctx); err != nil {
		return nil, err
	}
	anchor, err := t.trustAnchor()
	if err != nil {
		return nil, err
	}
	c.TrustAnchor = []byte(anchor)
	c.Pins = []byte(t.ClusterCertificate)
	c.LookUpPins = t.pinLookup()
	if c.ClientCertificate, err = followClient(t.ClientFiles); err != nil {
		return nil, failf("%v. Restore its files, or unset it: %s", err, t.unsetCommand())
	}
	if t.local.has(t.ClusterID) {
		c.Addresses = func(context.Context) ([]string, error) { return t.local.listeners(t.ClusterID) }
		c.Supervisor = t.local.supervisor
		return t.connect(ctx, c, nil)
	}
	if len(t.Machines) > 0 {
		c.Machines, c.ClusterID = t.Machines, t.ClusterID
		return t.connect(ctx, c, nil)
	}
	addresses, certificate := t.Addresses, ""
	if len(addresses) == 0 {
		if addresses, certificate, err = ActiveHsms(ctx, t.Config); err != nil {
			return nil, err
		}
	}
	where := &directory{config: t.Config}
	c.Dial, c.Supervisor, c.ClusterCertificate = where.dial, where.supervisor, []byte(certificate)
	cluster, err := t.connect(ctx, c, addresses)
	if err != nil || slices.ContainsFunc(addresses, hasPort) { // the ports of the others are unknown
		return cluster, err
	}
	return t.widen(ctx, c, cluster, addresses), nil
}

// connect connects and checks the cluster's ID. Without addresses, c finds them.
func (t *Target) connect(ctx context.Context, c hsmclient.Config, addresses []string) (*hsmclient.Cluster, error) {
	known := &members{addresses: addresses}
	if addresses != nil {
		c.Addresses = known.current
	}
	cluster, err := hsmclient.New(c)
	if err != nil {
		return nil, failf("The CA certificate cannot be used: %v", err)
	}
	known.cluster = cluster
	if err := cluster.Connect(ctx); err != nil {
		return nil, errors.Join(err, cluster.Close())
	}
	infos, err := cluster.Info(ctx)
	if err != nil { // no HSM has joined its cluster yet
		return nil, errors.Join(err, cluster.Close())
	}
	id := infos[0].ClusterID
	if t.wanted != "" && t.wanted != id {
		return nil, errors.Join(failf("The HSMs at %s belong to %s, not to %s", strings.Join(addresses, ", "), id, t.wanted), cluster.Close())
	}
	t.ClusterID = id
	return cluster, nil
}

// widen connects to all HSMs of the cluster if addresses has only some of them, because each HSM knows the others' IPs.
func (t *Target) widen(ctx context.Context, c hsmclient.Config, cluster *hsmclient.Cluster, addresses []string) *hsmclient.Cluster {
	infos, err := cluster.Info(ctx)
	if err != nil || !slices.ContainsFunc(infos[0].Members, func(m string) bool { return !slices.Contains(addresses, m) }) {
		return cluster
	}
	wider, err := t.connect(ctx, c, infos[0].Members)
	if err != nil {
		return cluster
	}
	_ = cluster.Close() // always returns nil
	return wider
}

func hasPort(address string) bool {
	_, _, err := net.SplitHostPort(address)
	return err == nil
}

// members are the addresses of a cluster's HSMs, as an HSM reported them last.
type members struct {
	cluster   *hsmclient.Cluster
	addresses []string
}

// current implements hsmclient.Config.Addresses.
func (m *members) current(ctx context.Context) ([]string, error) {
	connected := slices.ContainsFunc(m.cluster.State(), func(s hsmclient.HsmState) bool { return s.Connected })
	if !connected || slices.ContainsFunc(m.addresses, hasPort) {
		return m.addresses, nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if infos, err := m.cluster.Info(ctx); err == nil {
		m.addresses = infos[0].Members
	}
	return m.addresses, nil
}

// trustAnchor returns the CA certificates that the cluster's certificate may be signed with. HSMs that are only known by their addresses may
// belong to any cluster that the user trusts.
func (t *Target) trustAnchor() (string, error) {
	if t.TrustAnchor != "" && !t.anyCluster {
		return t.TrustAnchor, nil
	}
	usual, err := ReadCustomerCA()
	if err != nil {
		return "", err
	}
	anchor := joinPEM(t.TrustAnchor, usual)
	if t.anyCluster {
		ids, _, err := t.where.Read()
		if err != nil {
			return "", err
		}
		for _, id := range ids {
			c, err := t.where.Load(id)
			if err != nil {
				return "", err
			}
			anchor = joinPEM(anchor, c.TrustAnchor)
		}
	}
	if anchor == "" {
		return "", failf("No CA certificate is configured for the cluster: copy the one that signed the cluster's "+
			"certificate to %s, or specify --hsm-ca-cert FILE", customerCA)
	}
	return anchor, nil
}
