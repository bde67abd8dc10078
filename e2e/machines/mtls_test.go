//go:build long

package machines

import (
	"strings"
)

// enforceMTLS makes the cluster require client certificates.
func (s *site) enforceMTLS() {
	const enforce = "keyward cloudhsm-cli cluster mtls set-enforcement --level cluster || true"
	s.Shell(`openssl req -new -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ca -keyout mtls.key -out mtls.crt
		keyward cloudhsm-cli configure-cli --client-cert-hsm-tls-file mtls.crt --client-key-hsm-tls-file mtls.key
		keyward cloudhsm-cli cluster mtls register-trust-anchor --path mtls.crt`)
	s.Await("the enforcement", func() bool { return strings.Contains(s.Shell(enforce), "successfully") })
	s.AwaitUse("under enforcement")
}
