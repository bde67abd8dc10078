package clusters

import (
	"bytes"
	"crypto/tls"
	"sync"

	"keyward/internal/hsm/clusterconfig"
)

func readClient(files clusterconfig.ClientFiles) (*tls.Certificate, error) {
	certificate, err := files.Read()
	if err != nil {
		return nil, failf("The client certificate cannot be used: %v", err)
	}
	return certificate, nil
}

// followClient returns hsmclient.Config.ClientCertificate. That reads the key again if the certificate's file has changed, so that a renewal needs
// no restart. While the files are unusable, as between the two writes of a renewal, it returns the last certificate.
func followClient(files clusterconfig.ClientFiles) (func() *tls.Certificate, error) {
	last, err := readClient(files)
	if last == nil {
		return nil, err
	}
	var mu sync.Mutex
	var lastText []byte
	return func() *tls.Certificate {
		mu.Lock()
		defer mu.Unlock()
		text, err := clusterconfig.ReadPEM(files.Certificate)
		if err != nil || bytes.Equal(text, lastText) {
			return last
		}
		if current, err := files.Read(); err == nil {
			last, lastText = current, text
		}
		return last
	}, nil
}

// unsetCommand returns the command that removes the target's client certificate from the configuration.
func (t *Target) unsetCommand() string {
	if own, err := t.where.Load(t.ClusterID); err == nil && own.ClientFiles == t.ClientFiles {
		return "keyward cloudhsm-cli configure --cluster-id " + t.ClusterID + " --no-client-cert"
	}
	return "keyward cloudhsm-cli configure-cli --no-client-cert"
}
