package postgres

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"keyward/internal/base/certexpiry"
)

// ErrUnverified marks a connection that failed because keyward could not verify the server. Waiting
// does not help. One of the errors below is the cause.
var ErrUnverified = errors.New("cannot verify the database server")

// Causes of ErrUnverified.
var (
	errNoTLS              = errors.New("it does not offer TLS")
	errUnknownAuthority   = errors.New("its certificate is signed by an unknown authority")
	errWrongName          = errors.New("its certificate does not match the host name in the URL")
	errExpired            = errors.New("the database's certificate or its CA has expired")
	errInvalidCertificate = errors.New("its certificate is invalid")
)

var tlsCorrections = map[error]string{
	errNoTLS: "enable TLS on the server (ssl = on), or set sslmode=disable in the database URL " +
		"if you trust the network",
	errUnknownAuthority: "save the certificate of the server's CA in a file that keyward can read, " +
		"and set sslrootcert=FILE in the database URL",
	errWrongName: "use a host name from the certificate, or set sslmode=verify-ca and sslrootcert=FILE " +
		"in the database URL, with a CA that issues certificates only for your database servers",
	errExpired:            "renew it on the database server, and add any new CA to the sslrootcert file",
	errInvalidCertificate: "check this host's clock, or replace the certificate on the server",
}

// explainTLS adds ErrUnverified, its cause and the correction to the error of a server that
// requires TLS.
func explainTLS(server *pgx.ConnConfig, err error) error {
	isPlaintext := func(way *pgconn.FallbackConfig) bool { return way.TLSConfig == nil }
	if err == nil || server.TLSConfig == nil || slices.ContainsFunc(server.Fallbacks, isPlaintext) {
		return err
	}

	cause := tlsCause(err)
	if cause == nil {
		return err
	}
	return fmt.Errorf("%w %s: %w (%w); %s", ErrUnverified, server.Host, cause, err, tlsCorrections[cause])
}

// tlsCause returns nil if err has another cause.
func tlsCause(err error) error {
	if certexpiry.Rejected(err) != nil {
		return errExpired
	}

	for _, cause := range slices.Backward(causes(err)) { // the innermost is the most specific
		switch cause.(type) {
		case x509.UnknownAuthorityError, x509.SystemRootsError:
			return errUnknownAuthority
		case x509.HostnameError:
			return errWrongName
		case x509.CertificateInvalidError, *tls.CertificateVerificationError:
			return errInvalidCertificate
		}

		if cause != nil && cause.Error() == "server refused TLS connection" { // pgx has no type for it
			return errNoTLS
		}
	}
	return nil
}

// VerifyServers returns ErrUnverified for any server of the URL, including a standby that is only
// used after a failover. It also rejects an invalid URL, but ignores servers that do not respond.
func VerifyServers(ctx context.Context, url string) error {
	config, err := readURL(url)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, defaultConnectTime)
	defer cancel()

	servers := eachServer(config)
	failures := make([]error, len(servers))

	var attempts sync.WaitGroup
	for n, server := range servers {
		attempts.Go(func() {
			conn, err := anyServer{}.connect(ctx, server)
			if err == nil {
				_ = conn.Close() // it has no work that could be lost
			}
			if errors.Is(err, ErrUnverified) {
				failures[n] = err
			}
		})
	}
	attempts.Wait()

	return errors.Join(failures...)
}
