// Package clusters finds the HSM clusters that clients on this machine use: which are configured (places.go), where their HSMs listen
// (directory.go, controlplane.go), and which CA signed their certificates. `keyward cloudhsm-cli` and `keyward pkcs11` share it.
//
// The shell chooses one cluster for each command and may ask the control plane which exist (Choose). Programs that use PKCS #11 list all
// clusters when they start, so Configured reads only files. Both connect with Target.Connect.
package clusters

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"keyward/internal/base/usertext"
	"keyward/internal/hsm/clusterconfig"
)

// Failure is an error message that is shown to the operator unchanged.
type Failure string

func (f Failure) Error() string { return string(f) }

func failf(format string, args ...any) error { return Failure(fmt.Sprintf(format, args...)) }

// LoadEnvHint tells the operator how to load an installation's endpoint and credentials.
// It avoids quotation marks, which CloudHSM CLI's JSON output would escape.
const LoadEnvHint = "run the output of keyward admin env DIR/env, where DIR is keyward's data directory"

// Errors of more than one function.
const (
	// ErrNoEndpoint ends commands that would otherwise ask AWS.
	ErrNoEndpoint = Failure("No endpoint is set: " + LoadEnvHint + ", or configure-cli -a IP")
	// ErrNoCredentials means that only the control plane knows the HSMs, and nothing can sign the request.
	ErrNoCredentials = Failure("No AWS credentials are set, so the HSM addresses cannot be looked up: " +
		LoadEnvHint + ", or keyward cloudhsm-cli configure-cli --cluster-id ID -a IP")
	// ErrNoHsm means that the cluster has no active HSM at the moment.
	ErrNoHsm = Failure("Unable to connect to the cluster")
)

// customerCA is where AWS's tools expect the certificate of the CA that signed the cluster's certificate.
const customerCA = "/opt/cloudhsm/etc/customerCA.crt"

// ReadCA reads and checks a file with CA certificates.
func ReadCA(path string) (string, error) {
	anchor, err := clusterconfig.ReadTrustAnchor(path)
	if err != nil {
		return "", failf("The CA certificate cannot be read: %v", err)
	}
	if _, err := usertext.Certificates([]byte(anchor)); err != nil {
		return "", failf("The CA certificate cannot be used: %s: %v", path, err)
	}
	return anchor, nil
}

// ReadCustomerCA returns the certificate in customerCA, or "" if the file does not exist.
func ReadCustomerCA() (string, error) {
	if _, err := os.Stat(customerCA); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return ReadCA(customerCA)
}

// joinPEM joins two PEM texts, of which the first may lack its last line end.
func joinPEM(a, b string) string { return strings.TrimSpace(a + "\n" + b) }
