// Package server turns a configuration into a running installation: it opens the installation's data, starts the HSMs, puts
// the services behind one listener and takes all of it down again in order. Run is `keyward up` (up.go), and Serve is a node of
// `keyward serve` (serve.go). core.go has the parts that they share.
package server

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"net/url"
	"time"

	"keyward/internal/api/wire"
	"keyward/internal/api/wire/forwarded"
	"keyward/internal/api/xks"
	"keyward/internal/api/xks/xksnetwork"
	"keyward/internal/endpointcert"
	"keyward/internal/installation"
	"keyward/internal/seed"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/oidc"
	"keyward/internal/storage/postgres"
)

// Common is the configuration that `keyward up` and `keyward serve` share. Listen, Log and Progress must be set.
type Common struct {
	// Version is the version number that the console shows.
	Version string
	// Listen is the endpoint's TCP address. Anything but a loopback address needs TLS.
	Listen string
	// Region is where the first start creates the example store. Requests name their own Region. If it is empty, the first start uses
	// installation.DefaultRegion and later ones the Region of the first.
	Region string
	// Account is the installation's first account, 12 digits. If it is empty, the first start creates installation.DefaultAccount.
	Account string
	// Organization is the ID or path of the accounts' organization, see identity.OrganizationPath. If it is empty, the organization stays
	// as it is.
	Organization string
	// TrailBucket is the S3 bucket in the signatures of the audit trail. Later starts use the first one's.
	TrailBucket string
	// TrailDays is how many days with files of the audit trail are kept besides the present one; 0 keeps all (cloudtrail.Config.Days).
	TrailDays int
	// Dev enables features for tests: a movable clock, a CA for enclaves, known secrets, and policies that name accounts which do not exist.
	Dev bool
	// DevAccessKeyID is that of identity.Config. Only `keyward dev` sets it.
	DevAccessKeyID string
	// Finished is that of wire.Config. A forwarded request has an empty Outcome.
	Finished func(wire.Outcome)
	// Forward is the emulator that gets the requests for other services. Only `keyward dev` sets it.
	Forward *url.URL
	// RequireProofs is that of installation.Options.
	RequireProofs bool
	// RelaxedAudit answers read-only calls before their events are durable.
	RelaxedAudit bool
	// Quotas sets resource quotas, by their names on the command line. The others have AWS's values.
	Quotas map[string]int
	// AWSRequestQuotas applies AWS's request quotas. RequestQuotas sets single ones, in requests per second, by AWS's names
	// (access.NewRequestQuotas). Without either, requests are not limited.
	AWSRequestQuotas bool
	RequestQuotas    map[string]float64
	// KeyStoreRate, if not zero, is the request quota of each key store, in cryptographic operations per second.
	KeyStoreRate int
	// XKSRoutes (xks.ParseRoutes), XKSCA (a PEM file) and XKSTimeout describe the way to the proxies of external key stores.
	XKSRoutes  []string
	XKSCA      string
	XKSTimeout time.Duration
	// IssuerHosts (oidc.ParseHosts) are internal hosts that the identity providers of all accounts may use.
	IssuerHosts []string
	// SettleTime is how long a key stays Creating after ReplicateKey and Updating after UpdatePrimaryRegion.
	SettleTime time.Duration
	// TLSCert and TLSKey are PEM files.
	TLSCert, TLSKey string
	// With TLSSelfSigned, the installation's own CA issues the endpoint's certificates. TLSNames are
	// additional names and addresses for them.
	TLSSelfSigned bool
	TLSNames      []string
	// TrustedProxies are the addresses and networks of proxies that report their clients' addresses in ProxyHeaders (forwarded.New).
	TrustedProxies, ProxyHeaders []string
	// ACME names a CA that issues the certificate. TLSCert is then used only while there is no valid one from that CA.
	ACME endpointcert.ACMEFlags
	// MaxConnections limits the open connections of clients. Zero is derived from the process's limit of open files and its memory.
	MaxConnections int
	// ConsoleHost is a further host name, or a URL with it, under which the console and the metrics are served over plain HTTP.
	ConsoleHost string
	installation.SealConfig
	// FirstSeal and Mistake are those of installation.Options.
	FirstSeal installation.SealConfig
	Mistake   error
	// Settings are the flags that backups save (backup.Settings.Flags).
	Settings map[string][]string
	// Log receives the installation's log.
	Log *slog.Logger
	// Progress is called before each slow step with a short description and the time that the step usually takes, and with "" at
	// the end.
	Progress func(step string, usual time.Duration)

	tlsFiles    *endpointcert.Files      // validate reads TLSCert and TLSKey; pipes cannot be read again
	proxies     xks.Network              // validate also reads XKSCA
	issuerHosts oidc.Hosts               // from IssuerHosts
	trusted     *forwarded.Proxies       // from TrustedProxies; nil without them
	acme        *endpointcert.ACMEConfig // validate also reads ACME
}

// Config configures Run. Data and Executable must be set.
type Config struct {
	Common
	// Data is the installation's directory. It is created with mode 0700 if it does not exist. SealKey is "seal.key" in it if empty.
	Data string
	// Temporary means that the caller deletes Data afterwards.
	Temporary bool
	// SkipHardening omits hardening.Process, because the caller runs a user's command, which would
	// inherit the umask and the core file limit. Only a test server in a private directory may set it.
	SkipHardening bool
	// Empty leaves out the example cluster and key store on the first start.
	Empty bool
	// Seed is a file with keys, users and key stores to create. It may be empty.
	Seed string
	// MarkSeeded marks the data directory for installation.Dir.Seeded.
	MarkSeeded bool
	// ParsedSeed is the content of Seed if the caller has already read it. A pipe can be read only once.
	ParsedSeed *seed.File
	// SingleAddress makes all HSMs listen on 127.0.0.1 instead of the addresses of their network interfaces.
	SingleAddress bool
	// PlainHTTP allows addresses other than loopback without TLS. It needs Dev.
	PlainHTTP bool
	// Database is the URL of a PostgreSQL database. The first start stores it in Data. Without it, the first start creates an SQLite
	// database in Data, and later ones use the installation's database.
	Database string
	// AcceptLoss names lost database changes, in the form of sqlite.Loss.String. The installation starts without them.
	AcceptLoss string
	// Executable is the command, with its leading arguments, that runs one HSM.
	Executable []string
}

// validate returns an error for the first invalid setting.
func (c *Config) validate() error {
	switch {
	case c.Data == "":
		return errors.New("no data directory is specified: use --data DIR")
	case c.ACME.Directory != "" && c.PlainHTTP:
		return errOnlyACME
	case c.PlainHTTP && !c.Dev:
		return errors.New("--plain-http sends keys and plaintexts unencrypted, so it is only for tests: add --dev, or use --tls-self-signed")
	case c.PlainHTTP && c.tls():
		return errors.New("--plain-http cannot be combined with --tls-self-signed, --tls-cert or --tls-key")
	case len(c.Executable) == 0:
		return errors.New("no command to run HSMs with")
	}
	if err := c.Common.validate(); err != nil {
		return err
	}
	if c.Database != "" {
		if err := postgres.CheckURL(c.Database); err != nil {
			return err
		}
	}
	if !c.tls() && !c.PlainHTTP && !c.isDevCommand() && !loopback(c.Listen) {
		return fmt.Errorf("%s is not a loopback address, so requests need TLS: add --tls-self-signed, or --tls-cert and --tls-key; for tests, --dev --plain-http", c.Listen)
	}
	return c.validateNames()
}

var errOnlyACME = errors.New("--acme-directory serves TLS with a certificate from that CA: omit --tls-self-signed and --plain-http")

// validateTLS rejects contradictory sources of the certificate.
func (c *Common) validateTLS() error {
	switch {
	case c.TLSCert != "" && c.TLSSelfSigned:
		return errors.New("--tls-self-signed generates its own certificate: omit --tls-cert and --tls-key")
	case c.ACME.Directory != "" && c.TLSSelfSigned:
		return errOnlyACME
	case len(c.TLSNames) > 0 && c.ACME.Directory != "":
		return errors.New("--tls-name applies only to --tls-self-signed: specify ACME host names with --acme-name")
	case len(c.TLSNames) > 0 && !c.TLSSelfSigned:
		return errors.New("--tls-name requires --tls-self-signed")
	}
	return nil
}

func (c *Common) validateNames() error {
	names, _ := c.names()
	for _, name := range names {
		if err := checkCertificateName(name); err != nil {
			return err
		}
	}
	return nil
}

func (c *Common) validate() error {
	if err := c.validateTLS(); err != nil {
		return err
	}
	for _, setting := range []struct {
		value string
		check func(string) error
	}{
		{c.Account, installation.CheckAccount}, {c.Region, CheckRegion}, {c.TrailBucket, checkBucket},
	} {
		if setting.value != "" {
			if err := setting.check(setting.value); err != nil {
				return err
			}
		}
	}
	if err := checkListen(c.Listen); err != nil {
		return err
	}
	switch {
	case c.SettleTime < 0:
		return fmt.Errorf("the settle time must not be negative: %v", c.SettleTime)
	case (c.TLSCert == "") != (c.TLSKey == ""):
		return errors.New("--tls-cert and --tls-key must be used together; " +
			"if one file contains the certificate and the key, pass it to both")
	}
	if c.TLSCert != "" {
		var err error
		if c.tlsFiles, err = endpointcert.OpenFiles(c.TLSCert, c.TLSKey, c.Log); err != nil {
			return err
		}
	}
	if c.Organization != "" {
		if _, err := identity.OrganizationPath(c.Organization); err != nil {
			return err
		}
	}
	if _, err := c.maxConnections(); err != nil {
		return err
	}
	var err error
	if c.trusted, err = forwarded.New(c.TrustedProxies, c.ProxyHeaders, c.Log); err != nil {
		return err
	}
	if c.acme, err = c.ACME.Read(); err != nil {
		return err
	}
	if c.issuerHosts, err = oidc.ParseHosts(c.IssuerHosts); err != nil {
		return fmt.Errorf("--issuer-hosts: %w", err)
	}
	if c.proxies, err = xksnetwork.Read(c.XKSRoutes, c.XKSCA, c.XKSTimeout, c.Log); err != nil {
		return err
	}
	_, err = c.quotas()
	return err
}

func (c *Common) isDevCommand() bool { return c.DevAccessKeyID != "" }

func (c *Common) tls() bool { return c.TLSSelfSigned || c.hasCertificate() }

// hasCertificate reports whether the endpoint's certificate comes from files or by ACME.
func (c *Common) hasCertificate() bool { return c.TLSCert != "" || c.ACME.Directory != "" }

// loopback reports whether the listener would accept connections from this machine only.
func loopback(listen string) bool {
	host, _, err := net.SplitHostPort(listen)
	if err != nil {
		return false
	}
	if host == "localhost" {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback()
}

// path returns the path of a file or directory in the data directory.
func (c *Config) path(elem ...string) string { return installation.Dir(c.Data).Path(elem...) }
