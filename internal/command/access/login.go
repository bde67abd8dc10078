package access

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/login"
	"keyward/internal/command/prompt"
	"keyward/internal/command/target"
	"keyward/internal/services/identity/signin"
)

// LoginCommand is `keyward login`.
type LoginCommand struct {
	target.NoDiscovery
	URL string `arg:"" optional:"" help:"The installation's URL, such as https://kms.example.com. The URL is saved in the profile, so you can omit it next time."`
	profileFlags
	Provider string  `help:"The identity provider's name, if there are several." absent:"ask" placeholder:"NAME"`
	Role     string  `help:"The role to assume, if you have several." absent:"ask" placeholder:"NAME"`
	Remote   bool    `help:"Sign in with a code, in a browser on another machine. This is the default on hosts that have no graphical display."`
	Port     *uint16 `help:"The port on 127.0.0.1 for the browser redirect, or 0 for any free port. Saved in the profile." absent:"the profile's port, or 0" placeholder:"N"`
	CABundle string  `name:"ca-bundle" help:"Trust the CA certificates in this PEM file when connecting to keyward." absent:"the profile's CA bundle, or AWS_CA_BUNDLE" placeholder:"FILE"`
}

// Run signs in, stores the session and sets up the profile.
func (c *LoginCommand) Run(ctx context.Context, env cli.Env) error {
	p, err := c.open(ctx, env)
	if err != nil {
		return err
	}
	switch {
	case p.LoginSession != "":
		return cli.Hinted(fmt.Errorf("the profile %s is managed by aws login", p.name), terminal.Command("aws", "login", "--profile", p.name))
	case p.hasOtherCredentials():
		return cli.Hinted(fmt.Errorf("the profile %s has other credentials", p.name), "specify a new profile with --profile NAME")
	}
	if err := p.readOwnSettings(c.Port); err != nil {
		return err
	}
	s, err := c.begin(ctx, env, p)
	if err != nil {
		return err
	}
	caller, err := c.signIn(ctx, env, p, s)
	if errors.Is(err, context.Canceled) {
		return errors.New("the sign-in was interrupted")
	} else if err != nil {
		return err
	}
	if err := p.cache.Save(p.name, s); err != nil {
		return fmt.Errorf("storing the sign-in: %w", err)
	}
	_, _ = fmt.Fprintf(env.Stderr, "Signed in as %s, with the role %s.\n", terminal.Visible(caller.Person), terminal.Visible(caller.Role))
	return p.setUp(env, s)
}

// begin returns a session with the installation and the provider that the person chooses.
func (c *LoginCommand) begin(ctx context.Context, env cli.Env, p *profile) (s *login.Session, err error) {
	s = &login.Session{}
	if s.Installation, err = c.installation(env, p); err != nil {
		return nil, err
	}
	providers, region, err := s.Installation.Providers(ctx)
	if _, untrusted := errors.AsType[x509.UnknownAuthorityError](err); untrusted {
		return nil, cli.Hinted(err, "ask an administrator for the installation's certificate, and add --ca-bundle FILE")
	} else if err != nil {
		return nil, err
	}
	if len(providers) == 0 {
		return nil, cli.Hinted(fmt.Errorf("%s has no identity provider", s.Installation.Endpoint), "an administrator can "+
			"register one with: keyward admin sign-in add")
	}
	if s.Installation.Region = cmp.Or(p.Region, region); !plainName.MatchString(s.Installation.Region) { // it becomes a line of the profile
		return nil, fmt.Errorf("%q is not the name of a Region", s.Installation.Region)
	}
	s.Provider, err = choose(ctx, env, "provider", c.Provider, providers, func(p login.Provider) []string {
		return []string{p.Name, "https://" + p.ID, "http://" + p.ID}
	})
	return s, err
}

// installation returns the installation that the command line, the profile or the shell names.
func (c *LoginCommand) installation(env cli.Env, p *profile) (i login.Installation, err error) {
	address := cmp.Or(c.URL, p.BaseEndpoint, env.Getenv("AWS_ENDPOINT_URL"))
	if address == "" {
		return i, cli.Hinted(errors.New("no installation is specified"), "keyward login URL")
	}
	if !strings.Contains(address, "://") {
		address = "https://" + address
	}
	u, err := url.Parse(address)
	switch {
	case err != nil || u.Host == "" || u.User != nil || u.Scheme != "https" && u.Scheme != "http":
		return i, errors.New("the installation's URL must have the form https://HOST or https://HOST:PORT")
	case u.Scheme == "http" && !onLoopback(address):
		return i, cli.Hinted(errors.New("without HTTPS, others could read your token"), terminal.Command("keyward", "login", "https://"+u.Host))
	}
	i.Endpoint = u.Scheme + "://" + u.Host // people paste the console's address
	if p.BaseEndpoint != "" && strings.TrimSuffix(p.BaseEndpoint, "/") != i.Endpoint {
		return i, cli.Hinted(fmt.Errorf("the profile %s is for %s", p.name, p.BaseEndpoint), "specify a new profile with "+
			"--profile NAME, or change endpoint_url in "+terminal.Visible(p.file))
	}
	if bundle := cmp.Or(c.CABundle, p.CustomCABundle, env.Getenv("AWS_CA_BUNDLE")); bundle != "" {
		i.CABundle, err = filepath.Abs(bundle)
	}
	return i, err
}

// signIn completes the session with the protocol of `aws login`.
func (c *LoginCommand) signIn(ctx context.Context, env cli.Env, p *profile, s *login.Session) (caller login.Caller, err error) {
	if s.Provider.URL == "" {
		// The hint does not suggest the endpoint as the URL, because it may be a phishing server's.
		return caller, cli.Hinted(
			fmt.Errorf("cannot sign in with %s: the provider was registered without keyward's URL", s.Provider.Name),
			"an administrator must add the URL: "+signin.AddURLCommand(s.Provider.Issuer, "URL"),
		)
	}
	if !login.SameAddress(s.Provider.URL, s.Installation.Endpoint) {
		return caller, cli.Hinted(
			fmt.Errorf("%s only supports sign-in at %s", s.Installation.Endpoint, terminal.Visible(s.Provider.URL)),
			"if that address belongs to your organization, use it as the URL",
		)
	}
	if c.Remote || !hasBrowser(env) && p.port == 0 {
		caller, err = s.SignInRemote(ctx, c.Role, func(address string) (string, error) {
			_, _ = fmt.Fprintf(env.Stderr, "To sign in with %s, open this page on any machine.\n\n  %s\n\nEnter the code that it shows: ",
				s.Provider.Name, terminal.Visible(address))
			return readLine(ctx, env)
		})
	} else {
		caller, err = s.SignInBrowser(ctx, c.Role, p.port, showInBrowser(env, s.Provider))
	}
	if errors.Is(err, login.ErrOtherIssuer) {
		err = cli.Hinted(err, "the authorization code was not sent; check the URL, and report this error to an administrator")
	}
	return caller, err
}

// showInBrowser returns a function that prints the address of a sign-in, and tries to open it.
func showInBrowser(env cli.Env, provider login.Provider) func(address string) {
	return func(address string) {
		_, _ = fmt.Fprintf(env.Stderr, "Sign in with %s in a browser on this machine. If none opens, use this link, or start again with --remote.\n\n  %s\n\n",
			provider.Name, terminal.Visible(address))
		if hasBrowser(env) {
			startBrowser(env, address)
		}
	}
}

// choose returns the option that the flag names, or the only one, or else asks the person. The first of an option's names is for people.
func choose[T any](ctx context.Context, env cli.Env, flag, given string, options []T, names func(T) []string) (none T, err error) {
	var shown []string
	for _, option := range options {
		if given == "" && len(options) == 1 || slices.ContainsFunc(names(option), func(n string) bool { return strings.EqualFold(n, given) }) {
			return option, nil
		}
		shown = append(shown, string(terminal.Word(names(option)[0])))
	}
	hint := fmt.Sprintf("add --%s with one of: %s", flag, strings.Join(shown, ", "))
	switch {
	case given != "":
		return none, cli.Hinted(fmt.Errorf("you have no %s %q", flag, given), hint)
	case !cli.IsTerminal(env.Stdin):
		return none, cli.Hinted(fmt.Errorf("you have several %ss", flag), hint)
	}
	for i, name := range shown {
		_, _ = fmt.Fprintf(env.Stderr, "%3d  %s\n", i+1, name)
	}
	for {
		_, _ = fmt.Fprintf(env.Stderr, "Which %s? ", flag)
		answer, err := readLine(ctx, env)
		if err != nil {
			return none, cli.Hinted(fmt.Errorf("no %s was chosen", flag), hint)
		}
		for i, option := range options {
			if answer == strconv.Itoa(i+1) || strings.EqualFold(answer, names(option)[0]) {
				return option, nil
			}
		}
	}
}

// readLine reads the answer to a question that has already been printed.
func readLine(ctx context.Context, env cli.Env) (string, error) {
	return prompt.Dialog{In: env.Stdin, Out: io.Discard}.Line(ctx, "")
}
