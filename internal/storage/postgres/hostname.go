package postgres

import (
	"crypto/x509"
	"errors"
	"fmt"
)

// explainHostName adds the repair to the error for a certificate that names another host.
func explainHostName(err error) error {
	if _, wrongName := errors.AsType[x509.HostnameError](err); !wrongName {
		return err
	}

	return fmt.Errorf("%w; the database's certificate does not match the host in the URL: "+
		"use a host name from the certificate, or use sslmode=verify-ca with sslrootcert "+
		"set to a CA that issues certificates only for your database servers", err)
}
