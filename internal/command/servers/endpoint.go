package servers

import (
	"errors"
	"log/slog"
	"net"
	"net/url"
	"os"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/base/memory"
	"keyward/internal/command/cli"
	"keyward/internal/command/daemon"
	"keyward/internal/command/target"
	"keyward/internal/endpointcert"
	"keyward/internal/installation"
	"keyward/internal/server"
)

// endpointFlags are the flags that `keyward up` and `keyward serve` share.
type endpointFlags struct {
	Listen       string        `group:"network" help:"The API's address and port. Addresses other than loopback require TLS." default:"127.0.0.1:4766" placeholder:"ADDR" setting:"address"`
	Dev          bool          `group:"test" help:"Enable test features: \"clock advance\", \"attest\", drills, dummy credentials, LocalStack tags, secrets in seed files, and policies that refer to nonexistent accounts. On the first startup, this creates a test installation. Real installations reject it." setting:"test-only"`
	Region       string        `group:"accounts" help:"The installation's home Region, which is the default in its credential files. Clients can use any Region. Cannot be changed after the first startup." absent:"us-east-1" placeholder:"REGION" setting:"permanent"`
	Account      string        `group:"accounts" help:"The 12-digit ID of the management account. Cannot be changed after the first startup." absent:"111122223333" placeholder:"NUMBER" setting:"permanent"`
	Organization string        `group:"accounts" help:"The organization ID of all accounts, for conditions such as aws:PrincipalOrgID. The ID is stored and applies to all nodes." absent:"generated on first startup" placeholder:"ID"`
	SettleTime   time.Duration `group:"test" help:"How long multi-Region keys stay in the Creating and Updating states. AWS takes seconds to minutes." default:"0s" placeholder:"DURATION"`
	target.SealFlags
	RequireProofs bool `group:"seals" help:"Start only if the database has integrity protection (see \"admin rotate-root-key --enable-integrity\"). New installations do not need this flag."`

	Audit       string          `group:"trail" help:"The audit logging mode. In durable mode, each response waits until its audit event is on disk. In relaxed mode, read-only requests do not wait, so a crash can lose about the last 20 ms of their events." enum:"durable,relaxed" default:"durable" placeholder:"MODE"`
	TrailBucket string          `group:"trail" help:"The S3 bucket for copies of the audit log. The bucket name is recorded in signed digest files, so it cannot be changed after the first startup." absent:"trail" placeholder:"BUCKET" setting:"permanent"`
	TrailDays   daemon.DayCount `group:"trail" help:"Keep audit log files only for today and the previous N days. Days without log files are not counted." absent:"keep all" env:"KEYWARD_TRAIL_DAYS" placeholder:"N"`

	Quota          map[string]int     `group:"limits" help:"Set a resource quota, such as keys=100000. Can be repeated." absent:"AWS's quotas" placeholder:"NAME=N"`
	RequestQuotas  string             `group:"limits" help:"Per-account request rate limits: aws to enforce the AWS request quotas, or none." enum:"none,aws" default:"none" placeholder:"MODE"`
	RequestQuota   map[string]float64 `group:"limits" help:"Set an AWS request quota in requests per second, such as DescribeKey=100. Can be repeated." placeholder:"NAME=N"`
	KeyStoreRate   int                `group:"limits" help:"Limit the cryptographic operations per second of each key store. AWS's limit is 1800." absent:"no limit" placeholder:"N"`
	MaxConnections int                `group:"limits" help:"Limit the number of client connections." absent:"based on the open file and memory limits, at most 20000" env:"KEYWARD_MAX_CONNECTIONS" placeholder:"N"`

	XKSRoute   []string      `group:"hsms" name:"xks-route" help:"Connect to an external key store proxy at a specific address, such as xks.example.com=10.0.0.5:8443. Private addresses are allowed. Can be repeated." absent:"only port 443 of public addresses" placeholder:"HOST=ADDR"`
	XKSCA      string        `group:"hsms" name:"xks-ca" help:"Trust the CAs in this PEM file for external key store proxies, in addition to the system CAs. Changes apply without a restart." placeholder:"FILE"`
	XKSTimeout time.Duration `group:"hsms" name:"xks-timeout" help:"The timeout for requests to an external key store proxy." default:"250ms" placeholder:"DURATION"`

	IssuerHosts []string `group:"accounts" help:"Allow identity providers in any account to use these internal host names, addresses or networks, such as k8s.example.com,10.0.5.0/24." absent:"only the management account can use internal providers" env:"KEYWARD_ISSUER_HOSTS" placeholder:"HOST" list:""`

	TrustedProxies []string `group:"network" help:"The IP addresses or networks of load balancers that report their clients' addresses, such as 10.0.0.5,10.0.1.0/28. Requires --proxy-headers." placeholder:"ADDR" list:""`
	ProxyHeaders   []string `group:"network" help:"The headers that the trusted proxies set: proxy-protocol, x-forwarded-for, or x-forwarded-for,x-forwarded-proto. All others are ignored." placeholder:"NAME" list:""`

	ConsoleHost string `group:"network" help:"The host name of a TLS proxy in front of /console/ and /metrics." placeholder:"HOST"`
	TLSCert     string `group:"tls" name:"tls-cert" help:"Serve TLS with the certificate in this PEM file. An empty value cancels an earlier --tls-cert." allowempty:"" placeholder:"FILE"`
	TLSKey      string `group:"tls" name:"tls-key" help:"The PEM file with the private key of --tls-cert. An empty value cancels an earlier --tls-key." allowempty:"" placeholder:"FILE" setting:"secret-file"`

	TLSSelfSigned bool     `group:"tls" name:"tls-self-signed" help:"Serve TLS with the installation's own CA. Clients must trust the CA certificate, endpoint.crt, which \"up\" writes to the data directory, and \"serve\" to --endpoint-dir."`
	TLSNames      []string `group:"tls" name:"tls-name" help:"Add a host name or IP address to the self-signed certificate, such as that of a load balancer. Can be repeated." placeholder:"HOST" list:""`

	ACMEDirectory  string   `group:"tls" name:"acme-directory" help:"Obtain and renew the certificate from this ACME directory URL, and accept the CA's terms of service. The CA must be able to reach the API on port 443." placeholder:"URL"`
	ACMENames      []string `group:"tls" name:"acme-name" help:"A host name for the ACME certificate. Can be repeated." placeholder:"HOST" list:""`
	ACMECA         string   `group:"tls" name:"acme-ca" help:"The PEM file with the root certificate of a private ACME CA." placeholder:"FILE"`
	ACMEEmail      string   `group:"tls" name:"acme-email" help:"The contact address of the ACME account." placeholder:"ADDRESS"`
	ACMEBindingID  string   `group:"tls" name:"acme-eab-id" help:"The key ID, if the ACME CA requires an external account binding." placeholder:"ID"`
	ACMEBindingKey string   `group:"tls" name:"acme-eab-key-file" help:"The file with the HMAC key of --acme-eab-id." placeholder:"FILE" setting:"secret-file"`
}

// common returns the configuration that the flags set.
func (c *endpointFlags) common(log *slog.Logger, progress *cli.Progress, settings *daemon.Configuration) server.Common {
	return server.Common{
		Listen: c.Listen, Dev: c.Dev, Region: c.Region, Account: c.Account, TLSCert: c.TLSCert, TLSKey: c.TLSKey, ConsoleHost: c.ConsoleHost,
		TLSSelfSigned:    c.TLSSelfSigned,
		TLSNames:         c.TLSNames,
		Version:          cli.VersionNumber(),
		Organization:     c.Organization,
		TrailBucket:      c.TrailBucket,
		TrailDays:        int(c.TrailDays),
		SealConfig:       c.SealConfig(),
		FirstSeal:        settings.CommandLineSeal(),
		Mistake:          settings.Mistake(),
		Settings:         settings.ForBackups(),
		RequireProofs:    c.RequireProofs,
		Quotas:           c.Quota,
		AWSRequestQuotas: c.RequestQuotas == "aws",
		RequestQuotas:    c.RequestQuota,
		KeyStoreRate:     c.KeyStoreRate,
		XKSRoutes:        c.XKSRoute,
		XKSCA:            c.XKSCA,
		XKSTimeout:       c.XKSTimeout,
		IssuerHosts:      c.IssuerHosts,
		TrustedProxies:   c.TrustedProxies,
		ProxyHeaders:     c.ProxyHeaders,
		MaxConnections:   c.MaxConnections,
		SettleTime:       c.SettleTime,
		RelaxedAudit:     c.Audit == "relaxed",
		Log:              log,
		Progress:         progress.Begin,
		ACME: endpointcert.ACMEFlags{
			Directory: c.ACMEDirectory, Names: c.ACMENames, CA: c.ACMECA, Email: c.ACMEEmail, BindingID: c.ACMEBindingID, BindingKey: c.ACMEBindingKey,
		},
	}
}

// hint returns what to do about an error that ended the start, or "".
func (c *endpointFlags) hint(err error) string {
	switch {
	case errors.Is(err, fault.ErrNoProof):
		return "keyward admin records check, with the same data and seal flags"
	case errors.Is(err, installation.ErrNotAdopted):
		return "if you have restored this data yourself and trust it, start once without --require-proofs, and run keyward admin rotate-root-key --enable-integrity"
	default:
		return listenHint(err, c.Listen)
	}
}

// listenHint returns what to do about an error with the address of --listen, or "".
func listenHint(err error, listen string) string {
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return "stop the process that is using the port, or choose another port, such as --listen " + nextPort(listen)
	case errors.Is(err, server.ErrNoPort):
		return "--listen " + withPort(listen)
	default:
		return ""
	}
}

// nextPort returns the address with the next port.
func nextPort(listen string) string {
	host, port, _ := net.SplitHostPort(listen)
	number, _ := strconv.Atoi(port) // 0 if it is a service's name; then 1 is a proposal too
	return net.JoinHostPort(host, strconv.Itoa(number+1))
}

// withPort completes an address that is only a port or only a host.
func withPort(address string) string {
	host, port, _ := net.SplitHostPort(installation.DefaultListen)
	if given, err := url.Parse(address); err == nil && given.Host != "" { // http://HOST:PORT
		if given.Port() != "" {
			return given.Host
		}
		address = given.Hostname()
	}
	if given, _, err := net.SplitHostPort(address); err == nil { // "HOST:"
		address = given
	}
	if _, err := strconv.Atoi(address); err == nil {
		return net.JoinHostPort(host, address)
	}
	return net.JoinHostPort(strings.Trim(address, "[]"), port)
}

// waitingThreads is added to GOMAXPROCS unless it is set. A thread that waits for the disk keeps its share of the processors
// for up to 10 ms, and while many requests are recorded, there is always one.
const waitingThreads = 2

func tuneRuntime(log *slog.Logger) {
	if err := memory.Respect(); err != nil {
		log.Warn("the container may end keyward when its memory is full; set GOMEMLIMIT", "error", err)
	}
	if os.Getenv("GOGC") == "" {
		memory.TuneCollector()
	}
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + waitingThreads)
	}
}
