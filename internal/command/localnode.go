package command

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"

	"keyward/internal/api/operatorclient"
	"keyward/internal/installation"
	"keyward/internal/systemd"
)

// endpointDirVariable contains the --endpoint-dir of the node on this host.
const endpointDirVariable = "KEYWARD_ENDPOINT_DIR"

// connectLocalNode returns a connection without credentials to the node that has written dir. It
// depends on neither DNS nor the load balancer, nor on the names in the node's certificate.
func connectLocalNode(dir installation.Dir) (*connection, error) {
	local, err := installation.ReadEnvironment(dir.Path(installation.NodeEnvFile))
	if err != nil {
		return nil, hinted{err, "start the node with the same " + endpointDirVariable}
	}

	pinned := &tls.Config{
		MinVersion:         tls.VersionTLS12,
		InsecureSkipVerify: true, // VerifyConnection replaces the check
		VerifyConnection: func(state tls.ConnectionState) error {
			return verifyLocalNode(dir, local.CABundle, state)
		},
	}
	client := awshttp.NewBuildableClient().WithTransportOptions(
		systemd.DialOnly(local.LocalAddress),
		func(t *http.Transport) { t.TLSClientConfig = pinned },
	)

	config := aws.Config{BaseEndpoint: &local.Endpoint, Region: local.Region, HTTPClient: client}
	return &connection{
		Client: operatorclient.New(config),
		config: config,
		shell:  aws.AnonymousCredentials{},
		noKey: hinted{
			errors.New(endpointDirVariable + " provides no credentials"),
			"export AWS_ENDPOINT_URL and your access key",
		},
	}, nil
}

// verifyLocalNode reads the node's files for each connection, because certificates are renewed.
func verifyLocalNode(dir installation.Dir, ownCA string, state tls.ConnectionState) error {
	leaf := state.PeerCertificates[0]
	if ownCA != "" {
		authority, err := readServed(ownCA)
		if err != nil {
			return err
		}
		return leaf.CheckSignatureFrom(authority)
	}

	path := dir.Path(installation.NodeServedFile)
	served, err := readServed(path)
	if err == nil && !served.Equal(leaf) {
		return fmt.Errorf("the endpoint's certificate differs from the node's in %s", path)
	}
	return err
}
