package hsmclient

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"

	"keyward/internal/hsm/hsmproto"
)

// dialer finds the HSMs of a cluster and opens verified connections to them.
type dialer struct {
	cfg    *Config
	trust  *trust
	timing *timing
}

// addresses looks up the HSM addresses and returns them with ports, sorted and without duplicates.
func (d *dialer) addresses(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, d.timing.lookup)
	defer cancel()
	given, err := d.cfg.Addresses(ctx)
	if err != nil {
		return nil, fmt.Errorf("finding the HSMs: %w", err)
	}
	if len(given) > MaxHsms {
		return nil, fmt.Errorf("finding the HSMs: %d addresses, more than the %d that a cluster can have", len(given), MaxHsms)
	}
	list := make([]string, len(given))
	for i, address := range given {
		list[i] = withPort(address)
	}
	slices.Sort(list)
	return slices.Compact(list), nil
}

func withPort(address string) string {
	if _, _, err := net.SplitHostPort(address); err == nil {
		return address
	}
	return net.JoinHostPort(address, strconv.Itoa(hsmproto.ClientPort))
}

// dial opens a verified connection to one HSM.
func (d *dialer) dial(ctx context.Context, address string) (*hsmproto.Conn, error) {
	if d.cfg.ClusterID == "" {
		return d.handshake(ctx, address)
	}
	conn, _, err := d.identify(ctx, address)
	return conn, err
}

// identify opens a connection to an HSM of the cluster Config.ClusterID. The certificate cannot show that, because clusters may share a CA, and
// clones even share the certificate.
func (d *dialer) identify(ctx context.Context, address string) (conn *hsmproto.Conn, info hsmproto.InfoReply, err error) {
	ctx, cancel := context.WithTimeout(ctx, d.timing.connect)
	defer cancel()
	if conn, err = d.handshake(ctx, address); err != nil {
		return nil, info, err
	}
	if err = conn.Call(ctx, hsmproto.OpInfo, hsmproto.Empty{}, &info); err == nil && info.ClusterID != d.cfg.ClusterID {
		err = errOtherCluster
	}
	if err != nil {
		conn.Close()
		return nil, info, err
	}
	return conn, info, nil
}

var errOtherCluster = errors.New("the HSM belongs to another cluster")

// handshake opens a connection to a server with a trusted certificate.
func (d *dialer) handshake(ctx context.Context, address string) (*hsmproto.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, d.timing.connect)
	defer cancel()
	raw, err := d.cfg.Dial(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("dialling: %w", err)
	}
	config, enforced := d.trust.config(ctx, address), false
	config.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		enforced = len(request.AcceptableCAs) > 0
		return d.cfg.ClientCertificate(), nil
	}
	if supervisor := d.cfg.Supervisor(address); supervisor != "" {
		config.NextProtos = []string{hsmproto.Protocol(supervisor)}
	}
	secured := tls.Client(raw, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("TLS handshake: %w", err), ignoreClosed(raw.Close()))
	}
	if len(config.NextProtos) > 0 && secured.ConnectionState().NegotiatedProtocol == "" {
		return nil, errors.Join(errOtherSupervisor, ignoreClosed(secured.Close()))
	}
	conn := hsmproto.NewConn(secured)
	if enforced {
		if err := checkAdmission(ctx, conn); err != nil {
			return nil, err
		}
	}
	return conn, nil
}

// errOtherSupervisor is returned for a server that ignores the protocol instead of rejecting it.
var errOtherSupervisor = errors.New("the HSM belongs to another installation")

// ignoreClosed drops the error of closing a connection that a failed handshake has already closed.
func ignoreClosed(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// dialled is the result of one connection attempt.
type dialled struct {
	address     string
	conn        *hsmproto.Conn
	certificate *tls.Certificate // as in link
	err         error
}

func (d *dialer) dialAll(ctx context.Context, addresses []string) []dialled {
	results := make([]dialled, len(addresses))
	certificate := d.cfg.ClientCertificate()
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() {
			conn, err := d.dial(ctx, address)
			results[i] = dialled{address, conn, certificate, err}
		})
	}
	wg.Wait()
	return results
}

func anyConnected(results []dialled) error {
	var reasons []reason
	for _, r := range results {
		if r.err == nil {
			return nil
		}
		reasons = append(reasons, reason{r.address, r.err})
	}
	return unreachable(reasons)
}
