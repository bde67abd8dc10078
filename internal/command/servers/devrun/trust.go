package devrun

import (
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"

	"keyward/internal/base/usertext"
	"keyward/internal/installation"
)

// systemBundles are the CA bundles of Debian, Fedora and macOS.
var systemBundles = []string{
	"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem",
}

// trust makes clients trust the server in addition to the developer's CA bundle, which another
// service's endpoint may need. An unusable bundle is dropped, because the SDK for Go would fail even
// with plain HTTP.
func (env variables) trust(bundle string, server installation.Environment) error {
	write := func(variable, name, certificates string) error {
		if certificates == "" {
			return nil
		}
		env[variable] = filepath.Join(server.Data, name)
		return os.WriteFile(env[variable], []byte(certificates), 0o600)
	}

	if server.CABundle == "" {
		return write("AWS_CA_BUNDLE", "aws-ca.pem", firstBundle(bundle))
	}

	// AWS_CA_BUNDLE replaces the default CAs. Node.js ignores it, and has a variable that adds CAs.
	own := firstBundle(server.CABundle)
	others := append([]string{bundle, env["REQUESTS_CA_BUNDLE"], env["SSL_CERT_FILE"]}, systemBundles...)
	return errors.Join(
		write("AWS_CA_BUNDLE", "aws-ca.pem", own+firstBundle(others...)),
		write("NODE_EXTRA_CA_CERTS", "node-ca.pem", own+firstBundle(env["NODE_EXTRA_CA_CERTS"])),
	)
}

// firstBundle returns the valid certificates of the first file that contains any, in PEM format.
func firstBundle(paths ...string) string {
	for _, path := range paths {
		blocks, _ := usertext.PEM([]byte(readText(path))) // a corrupted file has none

		var certificates []byte
		for _, block := range blocks {
			if _, err := usertext.Certificate(block); err == nil {
				certificates = append(certificates, pem.EncodeToMemory(block)...)
			}
		}
		if certificates != nil {
			return string(certificates)
		}
	}
	return ""
}
