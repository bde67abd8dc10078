package target

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/usertext"
	"keyward/internal/command/cli"
	"keyward/internal/installation"
	"keyward/internal/systemd"
)

// endpointDirVariable contains the --endpoint-dir of the node on this host.
const endpointDirVariable = "KEYWARD_ENDPOINT_DIR"

// connectLocalNode returns a connection without credentials to the node that has written dir. It
// depends on neither DNS nor the load balancer, nor on the names in the node's certificate.
func connectLocalNode(dir installation.Dir) (*Connection, error) {
	local, err := installation.ReadEnvironment(dir.Path(installation.NodeEnvFile))
	if err != nil {
		return nil, cli.Hinted(err, "start the node with the same "+endpointDirVariable)
	}

	client := pinnedClient(local.LocalAddress, func(state tls.ConnectionState) error {
		return verifyLocalNode(dir, local.CABundle, state)
	})

	config := aws.Config{BaseEndpoint: &local.Endpoint, Region: local.Region, HTTPClient: client}
	return &Connection{
		Client: operatorclient.New(config),
		Config: config,
		Shell:  aws.AnonymousCredentials{},
		NoKey: cli.Hinted(
			errors.New(endpointDirVariable+" provides no credentials"),
			"export AWS_ENDPOINT_URL and your access key",
		),
	}, nil
}

// pinnedClient connects only to address, and trusts the certificates that verify accepts.
func pinnedClient(address string, verify func(tls.ConnectionState) error) aws.HTTPClient {
	pinned := &tls.Config{
		MinVersion:         tls.VersionTLS12,
		InsecureSkipVerify: true, // VerifyConnection replaces the check
		VerifyConnection:   verify,
	}
	return awshttp.NewBuildableClient().WithTransportOptions(
		systemd.DialOnly(address),
		func(t *http.Transport) { t.TLSClientConfig = pinned },
	)
}

// verifyLocalNode reads the node's files for each connection, because certificates are renewed.
func verifyLocalNode(dir installation.Dir, ownCA string, state tls.ConnectionState) error {
	if ownCA == "" {
		return requireCertificate(dir.Path(installation.NodeServedFile), state)
	}

	authority, err := readServed(ownCA)
	if err != nil {
		return err
	}
	return state.PeerCertificates[0].CheckSignatureFrom(authority)
}

// requireCertificate returns an error unless the server's own certificate is in a file.
func requireCertificate(path string, state tls.ConnectionState) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	known, err := usertext.Certificates(text)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}

	if !slices.ContainsFunc(known, state.PeerCertificates[0].Equal) {
		return fmt.Errorf("the endpoint's certificate differs from the node's in %s", path)
	}
	return nil
}
