package target

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/smithy-go"

	"keyward/internal/api/loginsession"
	"keyward/internal/api/operatorclient"
	"keyward/internal/base/servicedir"
	"keyward/internal/base/terminal"
	"keyward/internal/base/usertext"
	"keyward/internal/command/cli"
	"keyward/internal/installation"
	"keyward/internal/systemd"
)

// InstallationFlags choose the running installation that a command calls.
type InstallationFlags struct {
	Data string `help:"The data directory." absent:"./keyward-data" variable:"KEYWARD_DATA" placeholder:"DIR"`
}

// Dir returns the data folder. It may be absent: the installation may run on another machine.
func (f InstallationFlags) Dir(env Env) string {
	return env.DataDir(f.Data)
}

// IsNamed reports whether the user has named the data folder.
func (f InstallationFlags) IsNamed(env Env) bool {
	return f.Data != "" || env.Getenv(cli.DataVariable) != ""
}

// notFound explains why DIR/env cannot be read. A user who names no directory may be using nodes, so the hint does not suggest a new installation.
func (f InstallationFlags) notFound(env Env, cause error) error {
	if f.IsNamed(env) || !errors.Is(cause, os.ErrNotExist) {
		return (&Connection{Dir: f.Dir(env)}).NotRunning(cause)
	}
	return cli.Hinted(
		fmt.Errorf("no installation is specified, and none was found in %s: %w", f.Dir(env), cause),
		"export AWS_ENDPOINT_URL=URL, or specify a local installation's data directory with --data DIR",
	)
}

// AsOwner returns this command for the owner of the data folder. The variable KEYWARD_DATA would get lost.
func (f InstallationFlags) AsOwner(env Env) string {
	command := append([]string{"sudo", "-u", cli.OtherOwner(f.Dir(env)), "keyward"}, env.Args...)
	if f.Data == "" {
		command = append(command, "--data", f.Dir(env))
	}
	return terminal.Command(command...)
}

// Adopt replaces the AWS environment of this process with that of DIR/env, for commands that read it like AWS's tools. Containers have no shell
// that could do so.
func (f InstallationFlags) Adopt(ctx context.Context, env *Env) error {
	dir, err := filepath.Abs(f.Dir(*env))
	if err != nil {
		return err
	}
	local, err := installation.ReadEnvironment(filepath.Join(dir, "env"))
	if errors.Is(err, os.ErrPermission) {
		return cli.Hinted(err, f.AsOwner(*env))
	}
	if err != nil {
		return f.notFound(*env, err)
	}
	if local.Endpoint == "" { // the SDK would call AWS
		return fmt.Errorf("%s has no AWS_ENDPOINT_URL", filepath.Join(dir, "env"))
	}
	local.Data = dir
	if local.AccessKeyID != "" {
		return ExportEnvironment(&env.Env, local, "")
	}

	// After a hand-over the shell's credentials sign, if they are for this endpoint.
	i, err := InstallationFlags{dir}.Open(ctx, *env)
	if err != nil {
		return err
	}
	key, err := i.Config.Credentials.Retrieve(ctx)
	if err != nil {
		return err
	}
	return ExportEnvironment(&env.Env, withKey(local, key), key.SessionToken)
}

// ExportEnvironment replaces all AWS variables of this process.
func ExportEnvironment(env *cli.Env, local installation.Environment, sessionToken string) (err error) {
	for _, variable := range os.Environ() { // such as a session token, or the endpoint of one service
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			err = errors.Join(err, os.Unsetenv(name))
		}
	}
	for _, variable := range append(local.Variables(), "AWS_CONFIG_FILE="+os.DevNull) {
		name, value, _ := strings.Cut(variable, "=")
		err = errors.Join(err, os.Setenv(name, value))
	}
	if sessionToken != "" {
		err = errors.Join(err, os.Setenv("AWS_SESSION_TOKEN", sessionToken))
	}
	*env = env.With(cli.DataVariable, local.Data)
	return err
}

func retiredKey(dir string) error {
	return cli.Hinted(
		fmt.Errorf("%s has no access key, because the initial access key is no longer active", filepath.Join(dir, installation.EnvFile)),
		"load your own credentials and AWS_ENDPOINT_URL into the shell, and omit --data; if you have no credentials: "+terminal.Command("keyward", "admin", "recover", "--data", dir),
	)
}

// ErrUnknownKey marks refusals of an access key that is inactive or does not exist.
var ErrUnknownKey = errors.New("UnrecognizedClientException")

// ErrInternal marks failures of the server, such as a corrupted record of the caller's access key.
var ErrInternal = errors.New("InternalFailure")

// Connection is a running installation as a command calls it.
type Connection struct {
	*operatorclient.Client
	Config        aws.Config
	Dir           string
	Local         installation.Environment // the content of DIR/env; empty if the file is missing
	administrator bool                     // requests are signed with the key in DIR/env
	Shell         aws.CredentialsProvider  // the shell's credentials; nil if they are for another endpoint
	shellRegion   string                   // empty unless the shell names this endpoint
	NoKey         error                    // why there are no credentials, or nil
	service       *systemd.Service         // nil unless the installation is the installed service
	localURL      string                   // of the health checks, unless they are at the endpoint
}

// Open is connect for commands that need credentials.
func (f InstallationFlags) Open(ctx context.Context, env Env) (*Connection, error) {
	i, err := f.Connect(ctx, env)
	if err != nil {
		return nil, err
	}
	return i, i.NoKey
}

// CallOnce opens the installation and calls one operation, for a command that needs nothing else from it.
func (f InstallationFlags) CallOnce(ctx context.Context, env Env, doing, operation string, in, out any) error {
	i, err := f.Open(ctx, env)
	if err != nil {
		return err
	}
	return i.Perform(ctx, doing, operation, in, out)
}

// Connect finds the endpoint and the credentials, and calls nothing.
func (f InstallationFlags) Connect(ctx context.Context, env Env) (*Connection, error) {
	return env.Target.connect(ctx, env, f)
}

// FindAccount returns the endpoint, Region and credentials, and whether they come from the data directory.
func (f InstallationFlags) FindAccount(ctx context.Context, env *Env) (_ aws.Config, adopted bool, _ error) {
	return env.Target.findAccount(ctx, env, f)
}

// FindHealth returns a connection that serves only for health checks, which need no credentials.
func (f InstallationFlags) FindHealth(env Env) (*Connection, error) {
	return env.Target.findHealth(env, f)
}

// connect uses the endpoint of --data if the flag is given, else the shell's, as for the AWS CLI, else that of the data folder. The
// shell's credentials and Region apply only to the shell's endpoint. Without one they are for AWS, and those in DIR/env apply.
func (shellTarget) connect(ctx context.Context, env Env, f InstallationFlags) (*Connection, error) {
	i := &Connection{Dir: f.Dir(env), administrator: true}
	var missing error
	i.Local, missing = installation.ReadEnvironment(filepath.Join(i.Dir, "env"))
	if missing != nil && !errors.Is(missing, os.ErrNotExist) && !errors.Is(missing, os.ErrPermission) {
		return nil, missing
	}
	shell, err := loginsession.LoadConfig(ctx,
		config.WithEC2IMDSClientEnableState(imds.ClientDisabled)) // outside EC2, the lookup would wait for its timeout
	if err != nil && f.Data == "" {
		return nil, cli.Hinted(fmt.Errorf("reading the AWS configuration: %w", err), "to use a local installation "+
			"without the AWS configuration, add --data DIR")
	}
	named := aws.ToString(shell.BaseEndpoint)
	if dir := env.Getenv(endpointDirVariable); dir != "" && named == "" && !f.IsNamed(env) {
		return connectLocalNode(installation.Dir(dir))
	}
	endpoint := cmp.Or(named, i.Local.Endpoint)
	if f.Data != "" {
		endpoint = i.Local.Endpoint
	}
	switch {
	case endpoint == "" && errors.Is(missing, os.ErrPermission):
		return nil, missing // another user's installation
	case endpoint == "":
		return nil, f.notFound(env, missing)
	}
	if named == endpoint {
		i.Shell = shell.Credentials
		i.shellRegion = shell.Region
	}
	if f.Data == "" && named != "" {
		key, err := shell.Credentials.Retrieve(ctx)
		if err != nil && usesLogin(shell) { // the administrator's key must not stand in for a person
			return nil, fmt.Errorf("no AWS credentials for %s: %w", endpoint, err)
		}
		if err != nil && endpoint != i.Local.Endpoint {
			i.NoKey = cli.Hinted(fmt.Errorf("no AWS credentials for %s: %w", endpoint, err), "export AWS_ACCESS_KEY_ID=… AWS_SECRET_ACCESS_KEY=…")
		}
		i.administrator = err != nil || key.AccessKeyID == i.Local.AccessKeyID
	}
	i.Config = aws.Config{BaseEndpoint: &endpoint, Region: cmp.Or(shell.Region, installation.DefaultRegion), Credentials: shell.Credentials, HTTPClient: shell.HTTPClient}
	if i.administrator && i.NoKey == nil {
		i.signAsAdministrator(ctx)
	}
	if endpoint == i.Local.Endpoint && i.Local.CABundle != "" {
		bundles := []string{i.Local.CABundle}
		if own := env.Getenv("AWS_CA_BUNDLE"); own != "" && f.Data == "" && named != "" {
			bundles = append(bundles, own) // after a move, another server has the directory's address
		}
		i.Config.HTTPClient, err = trusting(bundles...)
		if err != nil {
			return nil, err
		}
	}
	if endpoint == i.Local.Endpoint {
		i.dialLocally()
	}
	i.Client = operatorclient.New(i.Config)
	return i, nil
}

// signAsAdministrator lets the key in DIR/env sign all requests. If the file has none, the shell's credentials stay, if they are for this endpoint.
func (i *Connection) signAsAdministrator(ctx context.Context) {
	i.Config.Region = cmp.Or(i.shellRegion, i.Local.Region)
	if i.Local.AccessKeyID != "" {
		i.Config.Credentials = credentials.NewStaticCredentialsProvider(i.Local.AccessKeyID, string(i.Local.SecretKey.Expose()), "")
		return
	}
	if i.Shell != nil {
		if _, err := i.Shell.Retrieve(ctx); err == nil {
			i.administrator = false
			return
		}
	}
	i.NoKey = retiredKey(i.Dir)
}

// SignWith lets owner sessions sign all requests.
func (i *Connection) SignWith(owner *installation.OwnerCredentials) {
	i.Config.Credentials, i.administrator, i.NoKey = owner, false, nil
	i.Client = operatorclient.New(i.Config)
}

// isPersonal reports whether the credentials are the operator's own.
func (i *Connection) isPersonal() bool { return !i.administrator && i.NoKey == nil }

// HealthURL returns where this process reaches the health checks of the server.
func (i *Connection) HealthURL() string {
	return cmp.Or(i.localURL, aws.ToString(i.Config.BaseEndpoint))
}

// trusting makes an HTTP client that trusts only the certificates in the files.
func trusting(paths ...string) (aws.HTTPClient, error) {
	var all []byte
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, fmt.Errorf("reading the endpoint's certificate: %w", err)
		}
		blocks, err := usertext.PEM(text)
		if err != nil {
			return nil, fmt.Errorf("the endpoint's certificate %s: %w", path, err)
		}
		for _, block := range blocks {
			all = append(all, pem.EncodeToMemory(block)...)
		}
	}

	roots, err := usertext.Roots(all)
	if err != nil {
		return nil, fmt.Errorf("the endpoint's certificate %s: %w", paths[0], err)
	}
	return awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) {
		t.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}), nil
}

// CABundle is the file with the certificate that callers of the endpoint must trust, or "".
func (i *Connection) CABundle(env Env) string {
	if *i.Config.BaseEndpoint == i.Local.Endpoint {
		return i.Local.CABundle
	}
	return env.Getenv("AWS_CA_BUNDLE")
}

func (i *Connection) NotRunning(cause error) error {
	if i.service != nil {
		return serviceDown(i.service, cause)
	}

	start := terminal.Command("keyward", "up", "--data", i.Dir)
	if IsPackagedData(i.Dir) {
		start = "systemctl start keyward"
	}
	return cli.Hinted(fmt.Errorf("keyward is not running on this data directory (%s): %w", i.Dir, cause), start)
}

// Perform calls an operation. doing names it for people. An error has the next command to type where one is known.
func (i *Connection) Perform(ctx context.Context, doing, operation string, in, out any) error {
	if err := i.Call(ctx, operation, in, out); err != nil {
		return i.Explain(doing, operation, err)
	}
	return nil
}

// Explain returns the error of a call for people.
func (i *Connection) Explain(doing, operation string, err error) error {
	refused, ok := errors.AsType[smithy.APIError](err)
	if !ok {
		if _, unreachable := errors.AsType[*net.OpError](err); unreachable && *i.Config.BaseEndpoint == i.Local.Endpoint {
			return i.NotRunning(err)
		}
		return fmt.Errorf("%s: %w", doing, err)
	}
	said := fmt.Errorf("%s: %s: %s", doing, refused.ErrorCode(), refused.ErrorMessage())
	for _, marker := range []error{ErrUnknownKey, ErrInternal} {
		if refused.ErrorCode() == marker.Error() {
			said = fmt.Errorf("%s: %w: %s", doing, marker, refused.ErrorMessage())
		}
	}
	return cli.AddHint(said, i.Hint(operation, refused.ErrorCode()))
}

// lists has the commands that list what an operation may name.
var lists = map[string]string{
	"GetHsmAuditLog":     "for a deleted HSM, use its account and Region. To list existing HSMs: " + listHSMs,
	"AcceptHsmLoss":      listHSMs,
	"AcceptExternalKey":  "aws kms list-keys",
	"ExplainPermission":  "aws kms list-keys",
	"RestoreKeys":        "keyward admin cluster-copies",
	"ForgetMachine":      "keyward admin hsm-hosts",
	"ConfirmLostChanges": "keyward admin lost-changes",
	"RevokeSessions":     "aws iam list-roles",
	"ReadmitPerson":      "keyward admin sign-in list",

	"GetKeyReport":        "keyward admin key list --all",
	"SetCiphertextFormat": "keyward admin key list",
}

const listHSMs = "aws cloudhsmv2 describe-clusters --query 'Clusters[].Hsms[].HsmId'"

// Hint returns the next command after a refusal, or "".
func (i *Connection) Hint(operation, code string) string {
	elsewhere := !i.administrator && i.Local.AccessKeyID != ""
	switch code {
	case "NotFoundException":
		return lists[operation]
	case "UnknownOperationException":
		return "the installation runs an earlier release: upgrade it, or connect to an upgraded node"
	case "DataLossException":
		return "restart the HSM host if you can; to continue from the cluster backups instead, add --accept-loss"
	case "UnsupportedOperationException":
		if operation == "ConfirmClock" { // the message says what to do
			return ""
		}
		return "start a separate test installation: " + cli.StartRehearsal()
	case "UnrecognizedClientException", "InvalidSignatureException", "ExpiredTokenException", "AccessDeniedException":
		if elsewhere {
			return "to use the administrator's credentials: " + servicedir.LoadCommand(".", filepath.Join(i.Dir, "env"))
		}
		if i.administrator && code == "UnrecognizedClientException" { // the key in DIR/env was deleted
			return terminal.Command("keyward", "admin", "recover", "--data", i.Dir)
		}
	}
	return ""
}

// IsUnavailable reports whether the installation lacks an operation, or the caller the permission for it.
func IsUnavailable(err error) bool {
	refused, ok := errors.AsType[smithy.APIError](err)
	return ok && slices.Contains([]string{"AccessDeniedException", "UnknownOperationException"}, refused.ErrorCode())
}
