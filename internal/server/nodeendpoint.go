package server

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"path/filepath"

	"keyward/internal/base/durable"
	"keyward/internal/base/gitignore"
	"keyward/internal/endpointcert"
	"keyward/internal/installation"
)

// openEndpoint adds TLS to the node's port, and describes the endpoint in EndpointDir.
func (n *node) openEndpoint(ctx context.Context, port net.Listener) (net.Listener, error) {
	dir, err := n.makeEndpointDir()
	if err != nil {
		return nil, fmt.Errorf("creating --endpoint-dir: %w", err)
	}

	var caFile string
	if dir != "" {
		caFile = dir.Path(endpointRoots)
		n.servedFile = dir.Path(installation.NodeServedFile)
	}

	listener := n.usePort(port)
	if n.config.TLSSelfSigned {
		// Host names are left out. They differ between nodes, so each startup would reissue the
		// shared CA certificate.
		names, _ := n.common.names()
		config, err := n.selfSign(ctx, endpointcert.SharedNames(names...), caFile)
		if err != nil {
			return nil, err
		}
		listener = tls.NewListener(listener, config)
	}

	if dir == "" {
		return listener, nil
	}
	local := installation.Environment{
		Endpoint:     n.endpoint.URL,
		Region:       n.data.Home.Region,
		CABundle:     n.endpoint.CABundle,
		LocalAddress: n.dial,
	}
	if err := local.Write(dir.Path(installation.NodeEnvFile)); err != nil { // requests need no disk
		n.config.Log.Warn("backups on this host may not find the node", "error", err)
	}
	return listener, nil
}

func (n *node) makeEndpointDir() (installation.Dir, error) {
	if n.config.EndpointDir == "" {
		return "", nil
	}

	dir, err := filepath.Abs(n.config.EndpointDir)
	if err != nil {
		return "", err
	}
	if err := durable.Mkdir(dir); err != nil {
		return "", err
	}

	n.hideFromGit(dir, installation.EndpointNames)
	return installation.Dir(dir), nil
}

// hideFromGit only logs a failure, because requests need no disk.
func (n *node) hideFromGit(dir string, names []string) {
	if err := gitignore.Directory(dir, names...); err != nil {
		n.config.Log.Warn(err.Error())
	}
}
