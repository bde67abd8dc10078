package server

import (
	"context"
	"crypto/tls"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/durable"
	"keyward/internal/endpointcert"
	"keyward/internal/nodes/lease"
)

// firstCertificateTimeout limits how long a start waits for a certificate by ACME. Service managers end starts that take much longer.
const firstCertificateTimeout = 30 * time.Second

// openACME reads the stored certificate, if the operator uses ACME.
func (i *core) openACME(ctx context.Context) (err error) {
	if i.common.acme == nil {
		return nil
	}
	if i.acme, err = endpointcert.OpenACME(ctx, i.common.acme, i.data.DB, i.data.Root, i.common.tlsFiles); err != nil {
		return err
	}
	i.metrics.AddACME(i.acme)
	return nil
}

// acmeTLS returns the configuration of an endpoint that also answers the CA's checks.
func (i *core) acmeTLS() *tls.Config {
	config := tlsConfig(endpointcert.NoteServed(i.acme.Certificate, i.servedFile, i.common.Log))
	config.GetConfigForClient = i.acme.Challenge
	return config
}

// trustACME lets this process and the users of DIR/env trust the endpoint.
func (i *standalone) trustACME() error {
	i.ownTLS = i.acme.OwnClient()
	roots := i.common.acme.RootsPEM()
	if roots == nil {
		return nil
	}
	i.endpoint.CABundle = i.config.path(endpointRoots)
	return durable.Update(i.endpoint.CABundle, roots)
}

// startACME orders and renews certificates until the installation closes. Call it when /readyz succeeds: before that, load balancers
// do not pass the CA's check on.
//
// Without a usable certificate, it waits for the first one or the first failure. A failure does not end the start, because the load
// balancer or the CA may start later.
func (i *core) startACME(ctx context.Context) {
	if i.acme == nil {
		return
	}
	waiting, settle := context.WithCancel(ctx)
	defer settle()
	i.background(i.work.WhileOpen(func(ctx context.Context) { i.acme.Run(ctx, i.kind.orderAlone, i.common.Log, settle) }))
	if !i.acme.Usable() {
		i.common.Progress("getting a certificate by ACME", 0)
		delay.Sleep(waiting, firstCertificateTimeout)
	}
}

// orderAlone is an endpointcert.Exclusive. A node holds the lease only during an order, because each node orders for its own flags.
func (n *node) orderAlone(ctx context.Context, order func(context.Context) error) error {
	return lease.Do(ctx, n.horizon.Leases(), n.common.Log, "certificate", order)
}
