package postgres

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"keyward/internal/base/usertext"
)

// reread returns config with the present content of its files: the CAs, the client's certificate and key, the password file and the service
// file. libpq reads them for each connection, and pgx only when it parses a URL.
func reread(config *pgx.ConnConfig) (*pgx.ConnConfig, error) {
	fresh, err := readURL(config.ConnString())
	if err != nil {
		return nil, err
	}
	// The database's name and the settings stay. A service file can still change the host and the user.
	fresh.Database, fresh.RuntimeParams = cmp.Or(config.Database, config.User), config.RuntimeParams
	// This package sets these fields after parsing.
	fresh.ConnectTimeout, fresh.DialFunc, fresh.LookupFunc = config.ConnectTimeout, config.DialFunc, config.LookupFunc
	fresh.ValidateConnect, fresh.BuildContextWatcherHandler = config.ValidateConnect, config.BuildContextWatcherHandler
	fresh.OnNotice, fresh.OnNotification, fresh.OnPgError = config.OnNotice, config.OnNotification, config.OnPgError
	return fresh, nil
}

// ErrFull means that TryLogin has learned nothing. The caller's own connections may fill the server.
var ErrFull = errors.New("the server has no free connection")

// Login has the parts of a login that end on a date.
type Login struct {
	Server, Client []*x509.Certificate // Server is empty unless it is verified
	PasswordEnd    time.Time           // zero without VALID UNTIL
}

// TryLogin opens a new connection, describes it in seen, and closes it. It returns ErrFull for a full server, unless another one shows wrong
// credentials.
func TryLogin(ctx context.Context, url string, seen *atomic.Pointer[Login]) error {
	ctx, cancel := context.WithTimeout(ctx, defaultConnectTime)
	defer cancel()
	config, err := parseURL(url)
	if err != nil {
		return err
	}
	conn, err := anyServer{config: config, once: true}.open(ctx)
	if isFull(err) && !slices.ContainsFunc(causes(err), isMistake) {
		return ErrFull
	}
	if err == nil {
		seen.Store(describeLogin(ctx, conn))
		_ = conn.Close(ctx) // it has no work that could be lost
	}
	return err
}

// describeLogin leaves out what it cannot read.
func describeLogin(ctx context.Context, conn *pgx.Conn) *Login {
	l, config := &Login{}, conn.Config().TLSConfig
	if conn.Config().Password != "" {
		const query = `SELECT rolvaliduntil FROM pg_roles WHERE rolname = session_user AND rolvaliduntil BETWEEN 'epoch' AND '9999-01-01'` // JSON's last year
		_ = conn.QueryRow(ctx, query, pgx.QueryExecModeSimpleProtocol).Scan(&l.PasswordEnd)
	}
	secure, ok := conn.PgConn().Conn().(*tls.Conn)
	if !ok || config == nil {
		return l
	}
	l.Client = clientChain(conn.Config().ConnString())
	if !config.InsecureSkipVerify || config.VerifyPeerCertificate != nil { // verify-full or verify-ca
		sent := secure.ConnectionState().PeerCertificates
		options := x509.VerifyOptions{Roots: config.RootCAs, Intermediates: x509.NewCertPool()}
		for _, c := range sent {
			options.Intermediates.AddCert(c)
		}
		if chains, err := sent[0].Verify(options); err == nil {
			l.Server = chains[0]
		}
	}
	return l
}

var clientSetting = regexp.MustCompile(`([?&\s]|^)(ssl(?:cert|key)\s*=)`)

// clientChain returns the readable certificates in the file of sslcert or PGSSLCERT. pgx reveals neither the file nor its content, but it
// returns settings that it does not know. So the URL is parsed with other names.
func clientChain(url string) (chain []*x509.Certificate) {
	separator := " "
	if strings.HasPrefix(url, "postgres") { // no setting's name begins like that
		separator = "&"
	}
	// Without sslcertmode, pgx would refuse a certificate or key from the environment whose other half was renamed.
	renamed, err := readURL(clientSetting.ReplaceAllString(url, "${1}sslcertmode=disable"+separator+"own.${2}"))
	if err != nil {
		return nil
	}
	text, _ := os.ReadFile(cmp.Or(renamed.RuntimeParams["own.sslcert"], os.Getenv("PGSSLCERT")))
	blocks, _ := usertext.PEM(text)
	for _, block := range blocks {
		if c, err := usertext.Certificate(block); err == nil { // the file may also have the key
			chain = append(chain, c)
		}
	}
	return chain
}
