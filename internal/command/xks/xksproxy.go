package xks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"keyward/internal/base/servicedir"
	"keyward/internal/base/terminal"
	"keyward/internal/base/version"
	"keyward/internal/command/cli"
	"keyward/internal/command/clusters"
	"keyward/internal/command/daemon"
	"keyward/internal/command/target"
	"keyward/internal/diagnosis"
	"keyward/internal/endpointcert"
	"keyward/internal/pkcs11/device"
	"keyward/internal/server/metrics"
	"keyward/internal/xksproxy"
)

// ProxyCommand is `keyward xks-proxy …`.
type ProxyCommand struct {
	Init       xksInit       `cmd:"" help:"Create a proxy directory for an external key store, with a URI path and an initial credential."`
	Run        xksRun        `cmd:"" meant:"serve,start,up" help:"Serve the external key store."`
	CreateKey  xksCreateKey  `cmd:"" help:"Create an AES-256 key that cannot be extracted."`
	ListKeys   xksListKeys   `cmd:"" help:"List the external keys."`
	AcceptKey  xksAcceptKey  `cmd:"" help:"Accept a replaced key, so that its label can be used for encryption again."`
	Disable    xksDisable    `cmd:"" help:"Disable the key store or individual keys, effective immediately."`
	Enable     xksEnable     `cmd:"" help:"Undo \"disable\"."`
	Credential xksCredential `cmd:"" help:"Manage the credentials that KMS uses to sign its requests."`
}

// defaultProxyFolder is the default of --data.
const defaultProxyFolder = "keyward-xks-proxy"

// proxyFolder is the flag of all these commands. KEYWARD_DATA does not apply: it names the folder of an installation.
type proxyFolder struct {
	target.NoDiscovery
	Data xksproxy.Folder `default:"keyward-xks-proxy" placeholder:"DIR" help:"The proxy's directory."`
}

// command returns a command line of xks-proxy for the same folder.
func (f proxyFolder) command(words ...string) string {
	if f.Data != defaultProxyFolder {
		words = append(words, "--data", string(f.Data))
	}
	return terminal.Command(append([]string{"keyward", "xks-proxy"}, words...)...)
}

// withHint adds the hint to an error of the folder, and replaces a device's hints that are meant for seals.
func (f proxyFolder) withHint(err error) error {
	switch {
	case errors.Is(err, xksproxy.ErrNoProxy):
		return cli.Hinted(err, "specify the directory with --data DIR, or create one: keyward xks-proxy init --help")
	case errors.Is(err, xksproxy.ErrExists):
		return cli.Hinted(err, "for another key store, specify another directory with --data DIR")
	case device.CauseOf(err) == device.Failed:
		return cli.Hinted(errors.New(err.Error()), "check the device and its connection: keyward device check URI")
	case device.CauseOf(err) == device.BadKey:
		return cli.Hinted(errors.New(err.Error()), "specify an AES-256 key or a new label in the URI's object; a device "+
			"without AES-GCM needs init --derive-keys")
	}
	return err
}

type xksInit struct {
	proxyFolder
	Endpoint     string `required:"" placeholder:"URL" help:"The proxy URL that KMS connects to, such as https://xks.example.com."`
	Name         string `absent:"the endpoint's host name" placeholder:"NAME" help:"The name of the key store in the KMS."`
	Device       string `placeholder:"URI" help:"Serve the AES keys of a PKCS #11 token. The key in the URI's object attribute is used only for health checks."`
	DeriveKeys   bool   `help:"Use the device only to derive a key for each message. The keyward-device helper process then encrypts the message. Use this flag for devices that do not support AES-GCM, such as a YubiHSM 2."`
	ClusterID    string `placeholder:"ID" help:"Serve the AES keys of a crypto user in this keyward cluster."`
	User         string `placeholder:"NAME" help:"The crypto user."`
	PasswordFile string `absent:"CLOUDHSM_PIN, or ask" placeholder:"FILE" help:"Read the crypto user's password from this file. A copy is stored in the proxy directory."`
}

// endpointPattern matches what the KMS API accepts as XksProxyUriEndpoint.
var endpointPattern = regexp.MustCompile(`^https://[a-zA-Z0-9.-]{2,120}$`)

// Validate implements kong.Validatable.
func (c *xksInit) Validate() error {
	switch {
	case (c.Device == "") == (c.ClusterID == ""):
		return errors.New("specify where the keys are: either --device URI, or --cluster-id ID with --user NAME")
	case (c.ClusterID == "") != (c.User == ""), c.PasswordFile != "" && c.ClusterID == "":
		return errors.New("--cluster-id requires --user, and --user and --password-file require --cluster-id")
	case c.DeriveKeys && c.Device == "":
		return errors.New("--derive-keys is only for --device")
	}
	return nil
}

// Run logs in before it writes anything.
func (c *xksInit) Run(ctx context.Context, env cli.Env) (err error) {
	s := xksproxy.Settings{Endpoint: strings.TrimSuffix(c.Endpoint, "/"), DeriveKeys: c.DeriveKeys}
	if !endpointPattern.MatchString(s.Endpoint) {
		return cli.Hinted(errors.New("--endpoint must be https:// and a host name, without port and path: the KMS always calls port 443"),
			"use the form https://xks.example.com; to connect keyward up to another port, use --xks-route")
	}
	s.Name = cmp.Or(c.Name, strings.TrimPrefix(s.Endpoint, "https://"))
	if err := c.Data.CheckUnused(); err != nil {
		return c.withHint(err)
	}
	if c.Device != "" {
		s.Device, err = c.Device, checkProxyDevice(c.Device)
	} else {
		s.Cluster, err = c.cluster(ctx, env)
	}
	if err != nil {
		return err
	}
	if err := c.tryKeys(ctx, env, &s); err != nil {
		return c.withHint(err)
	}
	if err := c.Data.Create(s); err != nil {
		return c.withHint(err)
	}
	_, err = fmt.Fprintf(env.Stdout, "created %s\nNext, create a key, run the proxy, and create the key store:\n  %s\n  %s\n  %s\n",
		terminal.Visible(string(c.Data)), c.command("create-key", "LABEL"), c.command("run", "--tls-cert", "FILE", "--tls-key", "FILE"),
		terminal.Command("aws", "kms", "create-custom-key-store", "--cli-input-json", "file://"+c.Data.Path(xksproxy.KeyStoreFile)))
	return err
}

type xksRun struct {
	daemon.ConfigFlag
	proxyFolder
	Listen         string        `group:"network" default:":8443" placeholder:"ADDR" help:"The address for HTTPS. AWS KMS calls only port 443." setting:"address"`
	TLSCert        string        `group:"tls" required:"" name:"tls-cert" placeholder:"FILE" help:"The certificate for the endpoint's host name, with its chain. Renewed certificates are loaded without a restart."`
	TLSKey         string        `group:"tls" required:"" name:"tls-key" placeholder:"FILE" help:"The certificate's private key." setting:"secret-file"`
	MetricsListen  string        `group:"network" placeholder:"ADDR" help:"Serve /metrics over HTTP at this address, such as 127.0.0.1:9443." setting:"address"`
	Timeout        time.Duration `group:"limits" default:"200ms" placeholder:"DURATION" help:"The timeout for HSM requests. AWS KMS times out after 250 ms."`
	MaxConnections int           `group:"limits" default:"2000" placeholder:"N" help:"The maximum number of open connections. At the limit, each new connection replaces an idle one."`
	cli.LogFlags
}

// Help implements kong.HelpProvider.
func (*xksRun) Help() string {
	return "Each signed request is logged to audit/DATE.jsonl in the proxy directory before the response is sent. " +
		"keyward never deletes these files. Load balancers can check GET /healthz."
}

// Validate implements kong.Validatable.
func (c *xksRun) Validate() error {
	if c.Timeout <= 0 || c.MaxConnections <= 0 {
		return errors.New("--timeout and --max-connections must be more than 0")
	}
	return c.ConfigFlag.Validate()
}

// Run serves until ctx ends.
func (c *xksRun) Run(ctx context.Context, env cli.Env) error {
	log := c.Logger(env.Stderr, slog.LevelInfo)
	c.Settings.LogWarnings(log)
	if c.Check {
		return c.Settings.Report(env, c.check(log))
	}
	if err := c.guardDirectory(env); err != nil {
		return err
	}
	return daemon.RunService(ctx, env, log, func(ready func()) error { return c.serve(ctx, env, log, ready) })
}

// check validates the configuration without logging in or listening.
func (c *xksRun) check(log *slog.Logger) error {
	for _, address := range []string{c.Listen, c.MetricsListen} {
		if address == "" {
			continue
		}
		_, port, err := net.SplitHostPort(address)
		if err == nil {
			_, err = net.LookupPort("tcp", port)
		}
		if err != nil {
			return cli.Hinted(err, "specify --listen and --metrics-listen as HOST:PORT")
		}
	}

	if _, err := c.Data.Read(); err != nil {
		return c.withHint(err)
	}
	_, err := endpointcert.OpenFiles(c.TLSCert, c.TLSKey, log)
	return err
}

// serve logs in last, so that other mistakes cost no login.
func (c *xksRun) serve(ctx context.Context, env cli.Env, log *slog.Logger, ready func()) (err error) {
	s, err := c.Data.Read()
	if err != nil {
		return c.withHint(err)
	}
	log.Info("opened the proxy's directory", "data", string(c.Data))
	certificate, err := endpointcert.OpenFiles(c.TLSCert, c.TLSKey, log)
	if err != nil {
		return err
	}
	if endpoint, err := url.Parse(s.Endpoint); err == nil && certificate.HostName(endpoint.Host) != endpoint.Host {
		log.Warn("the KMS will refuse the certificate, which is not for the endpoint's host name", "endpoint", s.Endpoint)
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", c.Listen)
	if err != nil {
		return cli.Hinted(err, "choose another address with --listen")
	}
	defer func() { _ = l.Close() }() // Serve has usually closed it
	keys, err := c.openKeys(ctx, s, log)
	if err != nil {
		return c.withHint(err)
	}
	defer keys.Close()
	counts := metrics.New()
	if s.Cluster != nil {
		counts.AddEndings(func(context.Context) ([]diagnosis.Ending, error) {
			target, err := configuredCluster(s.Cluster)
			if err != nil {
				return nil, err
			}
			return clusters.ClientEnding(target.ClientFiles), nil
		}, log)
	}
	proxy, err := xksproxy.Open(ctx, xksproxy.Config{
		Folder: c.Data, Keys: keys, HealthKey: s.HealthKey(), Timeout: c.Timeout, Version: "keyward " + version.Release, Metrics: counts, Log: log,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, proxy.Close()) }()
	if c.MetricsListen != "" {
		stop, err := c.serveMetrics(ctx, counts, log)
		if err != nil {
			return cli.Hinted(err, "choose another address with --metrics-listen")
		}
		defer stop()
	}
	_, _ = fmt.Fprintf(env.Stdout, "keyward xks-proxy is ready: https://%s\n", l.Addr()) // the proxy works without a reader
	ready()
	return proxy.Serve(ctx, l, certificate, c.MaxConnections)
}

// serveMetrics has an address of its own, because the proxy's may be public and the metrics name keys.
func (c *xksRun) serveMetrics(ctx context.Context, counts *metrics.Metrics, log *slog.Logger) (stop func(), err error) {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", c.MetricsListen)
	if err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", counts.Handler())
	server := &http.Server{Handler: mux, ReadTimeout: time.Minute, WriteTimeout: time.Minute, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelWarn)}
	go func() {
		if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			log.Error("serving metrics failed", "error", err)
		}
	}()
	log.Info("serving metrics", "url", "http://"+l.Addr().String()+"/metrics")
	return func() { _ = server.Close() }, nil // a scrape can be repeated
}

// guardDirectory makes root the user of the installed proxy, who must be able to append to the audit log.
func (c *xksRun) guardDirectory(env cli.Env) error {
	owner, ok := servicedir.Owner(string(c.Data))
	if !ok {
		return nil
	}

	needs := c.Settings.Resources(env, string(c.Data))
	needs.Device = true // the proxy's settings may name one
	return daemon.DropRoot(env, owner, needs)
}
