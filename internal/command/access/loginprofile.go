package access

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/config"

	"keyward/internal/base/shellenv"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/login"
	"keyward/internal/command/target"
)

// profileFlags choose the AWS profile of a sign-in.
type profileFlags struct {
	Profile string `help:"The profile in the AWS configuration file." absent:"AWS_PROFILE if \"login\" set it up, or else keyward" placeholder:"PROFILE"`
}

// profile is a profile of the AWS configuration, which need not exist yet.
type profile struct {
	config.SharedConfig
	name  string
	file  string // the AWS configuration file
	cache login.Cache

	port     uint16 // to which the browser returns; 0 for any
	keepPort bool   // the port is from the command line
}

// portSetting is the setting of `keyward login` in a profile. AWS's tools ignore it, and it outlasts `keyward logout`.
const portSetting = "keyward_port"

// readOwnSettings reads the settings of `keyward login`. A port that is not nil replaces the profile's.
func (p *profile) readOwnSettings(port *uint16) error {
	settings, err := login.ReadProfile(p.file, p.name)
	if err != nil {
		return fmt.Errorf("reading the AWS configuration: %w", err)
	}
	if port != nil {
		p.port, p.keepPort = *port, true
	} else if text, ok := settings[portSetting]; ok {
		number, err := strconv.ParseUint(text, 10, 16)
		if err != nil {
			return cli.Hinted(fmt.Errorf("%s of the profile %s is %q, which is not a port", portSetting, p.name, text), "replace it with --port N")
		}
		p.port = uint16(number)
	}
	return nil
}

// plainName matches names that are safe in the AWS configuration file and as names of files.
var plainName = regexp.MustCompile(`^\w[\w.@+-]*$`)

func (f profileFlags) open(ctx context.Context, env cli.Env) (*profile, error) {
	if f.Profile == "" {
		if p, err := openProfile(ctx, env, env.Getenv("AWS_PROFILE")); err == nil && target.IsLoginProfile(p.SharedConfig) {
			return p, nil
		}
	}
	return openProfile(ctx, env, cmp.Or(f.Profile, "keyward"))
}

func openProfile(ctx context.Context, env cli.Env, name string) (*profile, error) {
	if !plainName.MatchString(name) {
		return nil, fmt.Errorf("the profile's name %q must consist of letters, digits and the characters _.@+-", name)
	}
	home, homeErr := os.UserHomeDir()
	file, fileErr := cli.ReadPath(cmp.Or(env.Getenv("AWS_CONFIG_FILE"), config.DefaultSharedConfigFilename()))
	keys, keysErr := cli.ReadPath(cmp.Or(env.Getenv("AWS_SHARED_CREDENTIALS_FILE"), config.DefaultSharedCredentialsFilename()))
	if err := errors.Join(homeErr, fileErr, keysErr); err != nil {
		return nil, fmt.Errorf("finding the AWS configuration: %w", err)
	}
	shared, err := config.LoadSharedConfigProfile(ctx, name, func(o *config.LoadSharedConfigOptions) {
		o.ConfigFiles, o.CredentialsFiles = []string{file}, []string{keys}
	})
	if _, isNew := errors.AsType[config.SharedConfigProfileNotExistError](err); err != nil && !isNew {
		return nil, fmt.Errorf("reading the AWS configuration: %w", err)
	}
	return &profile{SharedConfig: shared, name: name, file: file, cache: login.Cache(filepath.Join(home, ".aws", "keyward"))}, nil
}

// hasOtherCredentials reports whether the profile is in use for something else, such as an account at AWS.
func (p *profile) hasOtherCredentials() bool {
	return p.Credentials.HasKeys() || cmp.Or(p.RoleARN, p.SSOSessionName, p.SSOStartURL) != "" ||
		p.CredentialProcess != "" && !target.IsLoginProfile(p.SharedConfig)
}

// setUp writes the profile, or else prints it, and says how to use it.
func (p *profile) setUp(env cli.Env, s *login.Session) error {
	i := s.Installation
	program, err := installedPath()
	if err != nil {
		return err
	}
	settings := []login.Setting{
		{Name: "credential_process", Value: terminal.Command(program, "login-credentials", i.Endpoint, "--profile", p.name)},
		{Name: "endpoint_url", Value: i.Endpoint},
		{Name: "region", Value: i.Region},
	}
	if i.CABundle != "" {
		settings = append(settings, login.Setting{Name: "ca_bundle", Value: i.CABundle})
	}
	if p.keepPort {
		settings = append(settings, login.Setting{Name: portSetting, Value: fmt.Sprint(p.port)})
	}
	if err := p.cache.WriteProfile(p.file, p.name, settings); err != nil {
		_, _ = fmt.Fprint(env.Stdout, login.ProfileText(p.name, settings))
		return cli.Hinted(fmt.Errorf("writing the profile to %s: %w", p.file, err), "add the lines above to that file yourself")
	}
	_, _ = fmt.Fprintf(env.Stderr, "To use the profile in %s with the AWS CLI, SDKs and keyward:\n\n", terminal.Visible(p.file))
	overriding := slices.Concat(
		[]string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_STS"},
		shellenv.Credentials, shellenv.Endpoints, shellenv.Options,
	)
	overriding = slices.DeleteFunc(overriding, func(name string) bool {
		return env.Getenv(name) == "" || name == "AWS_PROFILE"
	})
	if len(overriding) > 0 {
		_, _ = fmt.Fprintln(env.Stdout, "unset", strings.Join(overriding, " "))
	}
	_, _ = fmt.Fprint(env.Stdout, shellenv.BypassProxy(i.Endpoint))
	_, err = fmt.Fprintf(env.Stdout, "export AWS_PROFILE=%s\n", p.name)
	return err
}

// installedPath returns this program's absolute path, because editors and services may have another PATH. It prefers a link in PATH, which
// remains when a package manager installs the next version.
func installedPath() (string, error) {
	self, err := os.Executable()
	if link, missing := exec.LookPath("keyward"); missing == nil && err == nil && cli.SameFile(link, self) {
		return filepath.Abs(link)
	}
	return self, err
}

// LoginCredentials is `keyward login-credentials`, the credential_process of a profile. Users' files contain its command line.
type LoginCredentials struct {
	target.NoDiscovery
	URL string `arg:"" help:"The installation's URL."`
	profileFlags
}

// Run prints the credentials as JSON.
func (c *LoginCredentials) Run(ctx context.Context, env cli.Env) error {
	p, err := c.open(ctx, env)
	if err != nil {
		return err
	}
	s, err := p.cache.Current(ctx, p.name, c.URL)
	if err == nil {
		return json.NewEncoder(env.Stdout).Encode(s.Credentials)
	}
	again := []string{"keyward", "login", c.URL, "--profile", p.name}
	if errors.Is(err, login.ErrSignedOut) || errors.Is(err, login.ErrEnded) {
		return cli.Hinted(err, terminal.Command(again...))
	}
	if s != nil {
		err = fmt.Errorf("renewing the credentials of the role %s: %w", terminal.Visible(path.Base(s.RoleARN)), err)
	}
	return cli.Hinted(err, "try again later, or sign in again: "+terminal.Command(again...))
}

// LogoutCommand is `keyward logout`.
type LogoutCommand struct {
	target.NoDiscovery
	profileFlags
}

// Run deletes the session, even if it cannot be revoked. The profile stays for the next sign-in.
func (c *LogoutCommand) Run(ctx context.Context, env cli.Env) error {
	p, err := c.open(ctx, env)
	if err != nil {
		return err
	}
	if p.LoginSession != "" {
		return cli.Hinted(fmt.Errorf("the profile %s is managed by aws login", p.name), terminal.Command("aws", "logout", "--profile", p.name))
	}
	s, err := p.cache.Remove(p.name)
	if err != nil {
		return fmt.Errorf("deleting the sign-in: %w", err)
	}
	if s == nil {
		_, _ = fmt.Fprintf(env.Stderr, "The profile %s is not signed in.\n", p.name)
		return nil
	}
	err = s.Revoke(ctx)
	if err == nil {
		_, _ = fmt.Fprintf(env.Stderr, "Signed out of the profile %s. The session was revoked.\n", p.name)
		return nil
	}
	_, _ = fmt.Fprintf(env.Stderr, "Signed out of the profile %s. "+
		"Applications that already have its credentials can use them until %s.\n",
		p.name, terminal.Minute(s.Credentials.Expiration))
	_, _ = fmt.Fprintf(env.Stderr, "The refresh token was deleted locally, but not revoked: %s\n", terminal.Visible(err.Error()))
	return nil
}
