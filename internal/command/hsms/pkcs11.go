package hsms

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"keyward/internal/base/hardening"
	"keyward/internal/base/servicedir"
	"keyward/internal/base/usertext"
	"keyward/internal/command/cli"
	"keyward/internal/command/clusters"
	"keyward/internal/command/target"
	"keyward/internal/hsm/clusterconfig"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/installation"
	"keyward/internal/pkcs11"
	"keyward/internal/pkcs11/token"
)

// PKCS11Command is `keyward pkcs11`.
type PKCS11Command struct {
	Serve pkcs11Serve `cmd:"" default:"withargs" help:"Serve a PKCS #11 application. The PKCS #11 library starts this command."`
	Check pkcs11Check `cmd:"" help:"Check the PKCS #11 setup and suggest fixes."`
}

// pkcs11Flags choose the clusters.
type pkcs11Flags struct {
	target.NoDiscovery
	Config string `help:"The cluster configuration directory. Users who cannot read this directory use the system-wide configuration." placeholder:"DIR"`
}

// clusters returns the configured clusters, or else the clusters of this machine's installation. It fails if there are none.
func (f *pkcs11Flags) clusters(env cli.Env) ([]*clusters.Target, error) {
	where, err := clusters.FindPlaces(env.Getenv)
	if f.Config != "" {
		where, err = clusters.PlacesIn(f.Config, env.Getenv)
	}
	var configured []*clusters.Target
	if err == nil {
		configured, err = clusters.Configured(where)
	}
	if len(configured) == 0 && err == nil && f.Config == "" && env.Getenv(cli.DataVariable) == "" {
		if data := installation.OwnData(); data != "" {
			configured, err = clusters.Configured(clusters.Places{clusterconfig.DirIn(data)})
		}
	}
	if len(configured) > 0 {
		return configured, err
	}
	if err == nil {
		err = fmt.Errorf("no cluster is configured in %s", strings.Join(where, " or "))
	}
	if f.Config != "" && !slices.Contains(where, f.Config) {
		err = fmt.Errorf("user %d cannot read %s, and %w", os.Geteuid(), f.Config, err)
	}
	return nil, cli.Hinted(err, "keyward cloudhsm-cli configure-cli -a IP-OF-AN-HSM; with sudo, it applies to all users (docs/hsms/pkcs11.md)")
}

// pkcs11Serve is `keyward pkcs11` without a subcommand, which the PKCS #11 library starts.
type pkcs11Serve struct {
	pkcs11Flags
	LogFile string `help:"Append messages to this file." absent:"the application's standard error" placeholder:"FILE"`
}

// Run serves one program. The program could not use its keys any more if this process ended, so a wrong configuration only leaves clusters out.
func (c *pkcs11Serve) Run(ctx context.Context, env cli.Env) error {
	if cli.IsTerminal(env.Stdin) {
		return cli.Hinted(errors.New("this command is started by the PKCS #11 library and cannot be run interactively"), "keyward pkcs11 check")
	}
	// `killall keyward` stops servers. It must not match this process, without which a web server would fail until its next reload.
	_ = os.WriteFile("/proc/self/comm", []byte("keyward-pkcs11"), 0) // only Linux has the file
	if err := hardening.Process(); err != nil {                      // it has the PIN, also of programs that their own user may not debug
		return err
	}
	log := env.Stderr
	if c.LogFile != "" {
		file, err := servicedir.OpenFile(c.LogFile, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
		if err == nil {
			log = file
			defer func() { _ = file.Close() }() // the program has ended
		} else {
			_, _ = fmt.Fprintf(log, "keyward pkcs11: %v\n", err)
		}
	}
	limitThreads()
	return pkcs11.Serve(ctx, env.Stdin, env.Stdout, log, c.tokens(ctx, env, log))
}

// limitThreads halves the CPUs of this process, which mostly relays calls. Otherwise, idle threads that
// look for work take a tenth of a small host from the application and the HSMs.
func limitThreads() {
	// p11-kit's socket blocks, and a blocked read would keep the only thread from executing the call.
	flags, err := unix.FcntlInt(uintptr(unix.Stdin), unix.F_GETFL, 0)
	if err == nil && flags&unix.O_NONBLOCK != 0 && os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(max(1, runtime.GOMAXPROCS(0)/2))
	}
}

// identifyTimeout is the time in which HSMs must answer when their cluster's ID is unknown, because only addresses are configured. Otherwise, its
// token has no serial number.
const identifyTimeout = 500 * time.Millisecond

// tokens returns the configured clusters. Without any there is one token, whose use fails with the reason: NGINX waits for ever if the token
// that it found as root is missing in a worker, and other programs report no error.
func (c *pkcs11Serve) tokens(ctx context.Context, env cli.Env, log io.Writer) (tokens []token.Cluster) {
	configured, err := c.clusters(env)
	if err != nil {
		_, _ = fmt.Fprintf(log, "keyward pkcs11: %v\n", err)
		if hint := cli.HintFor(err, nil); hint != "" {
			_, _ = fmt.Fprintf(log, "hint: %s\n", hint)
		}
	}
	listMLDSA := mldsaChoice(env, log)
	if len(configured) == 0 {
		connect := func(context.Context, time.Time) (token.HSMs, error) { return nil, err }
		return []token.Cluster{{Label: new(clusters.Target).TokenLabel(), Model: hsmModel, ListMLDSA: listMLDSA, Connect: connect}}
	}
	for _, t := range configured {
		if t.ClusterID == "" {
			ctx, cancel := context.WithTimeout(ctx, identifyTimeout)
			if hsms, err := t.Connect(ctx, hsmclient.Config{}); err == nil {
				_ = hsms.Close() // always returns nil
			}
			cancel()
		}
		tokens = append(tokens, token.Cluster{
			ClusterID: t.ClusterID, Label: t.TokenLabel(), Model: hsmModel, DisableKeyAvailabilityCheck: t.DisableKeyAvailabilityCheck,
			ListMLDSA: listMLDSA,
			Connect:   func(ctx context.Context, until time.Time) (token.HSMs, error) { return connectStarted(ctx, t, until) },
		})
	}
	return tokens
}

const mldsaVariable = "KEYWARD_PKCS11_LIST_ML_DSA"

// mldsaChoice returns the value of mldsaVariable, or nil if it is empty or wrong.
func mldsaChoice(env cli.Env, log io.Writer) *bool {
	text, err := usertext.Value(env.Getenv(mldsaVariable))
	if err == nil && text == "" {
		return nil
	}
	list, err := strconv.ParseBool(text)
	if err != nil {
		_, _ = fmt.Fprintf(log, "keyward pkcs11: %s is ignored; set it to true or false\n", mldsaVariable)
		return nil
	}
	return &list
}

// connectStarted waits for a cluster that is starting, but not after until.
func connectStarted(ctx context.Context, t *clusters.Target, until time.Time) (hsms *hsmclient.Cluster, err error) {
	err = clusters.AwaitStart(ctx, until, func() {}, func(ctx context.Context) error {
		// With an instance, HSMs report the password's version, which keeps a repeated login from locking the user.
		hsms, err = t.Connect(ctx, hsmclient.Config{Instance: []byte("pkcs11")})
		return err
	})
	return hsms, err
}

// hsmModel is what `cloudhsm-cli cluster hsm-info` shows.
const hsmModel = "KEYWARD-HSM"
