package doctor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/smithy-go"

	"keyward/internal/base/servicedir"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/hsmadmin"
	"keyward/internal/command/target"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/gather"
)

// Command is `keyward doctor`.
type Command struct {
	KeyStore    string `group:"scope" xor:"store" help:"Examine only this key store. An ID is found in any account and Region." absent:"all in the account and Region" placeholder:"ID|NAME"`
	Key         string `group:"scope" xor:"key" help:"Examine this KMS key and its key store: an alias, or a key ID or ARN of any account and Region." placeholder:"KEY"`
	All         bool   `group:"scope" xor:"store,key,account,way" help:"Examine every account and Region in use. Outside the management account, examine all Regions of your account."`
	Account     string `group:"scope" xor:"account" help:"Examine this account. Requires keyward:OpenAccountSession, and with --fix also a seal." absent:"your own" placeholder:"NUMBER"`
	Region      string `group:"scope" help:"Examine this Region." absent:"the shell's" placeholder:"REGION"`
	OwnScope    bool   `hidden:""` // like --region, for setup, which a team's fault must not fail
	JSON        bool   `name:"json" xor:"output" help:"Print the report as JSON."`
	Production  bool   `help:"Also check production readiness, including TLS, backups, alerts and seals (the ways to unlock the root key)."`
	Expirations bool   `help:"List all expiration dates, such as those of certificates, even if they are far in the future."`
	Watch       bool   `xor:"way" help:"Repeat until all key stores are healthy."`
	Fix         bool   `xor:"way,output" help:"Run the repair steps, asking for confirmation before each. Never deletes anything, except an HSM that it has replaced."`
	NoHsmLogin  bool   `help:"Do not log in to the HSMs, even if CLOUDHSM_ROLE and CLOUDHSM_PIN are set."`
	CloudhsmCli string `name:"cloudhsm-cli" help:"Query the HSMs with this CloudHSM CLI binary, such as the one from AWS." absent:"keyward cloudhsm-cli" placeholder:"PATH"`
	target.InstallationFlags

	adopted bool // the data directory has replaced the shell's AWS environment
	fixed   bool // --fix has run
	host    target.Examiner

	own   aws.Config // the caller's endpoint and credentials
	moved bool       // the account or Region is not the shell's
	guest bool       // the account is not the caller's, but Account

	redirected bool // an ID has led to another account, and --account does not confirm it

	ownerFlags []string // see operator.CheckInstallationOutput

	promptedStore string // the ID of the key store whose admin password the operator has typed
}

// Needs implements target.Command.
func (c *Command) Needs() target.Needs {
	return target.Needs{Diagnoses: true, UsesRootFiles: c.CloudhsmCli != "" || c.Fix}
}

// Help implements kong.HelpProvider.
func (*Command) Help() string {
	return "The doctor finds the endpoint, Region and credentials the same way as the AWS CLI. " +
		"If none are configured, or if you specify --data, it reads them from the data directory. " +
		"In a root shell, it examines the installed service. " +
		"If you have the keyward:CheckInstallation permission, it also checks the seal, " +
		"the last backup and the TLS certificate. " +
		"Failures in other accounts and Regions count too, unless a flag selects the scope. " +
		"The exit status is 0 if everything is healthy, 1 if a key store is broken or clients call an unusable key, " +
		"3 if something is at risk, and 4 if a check could not be completed."
}

// Run examines the key stores of one account and Region, or of all.
func (c *Command) Run(ctx context.Context, env target.Env) error {
	c.host = env.Target
	account, err := c.account(ctx, &env)
	if err != nil {
		_ = env.ReportEarly(c, err)
		if advice := env.Target.UnfinishedUpgrade(); advice != "" {
			_, _ = fmt.Fprintln(env.Stderr, advice)
		}
		return cli.ExitStatus(cli.StatusUnexamined)
	}
	if c.All {
		return c.examineAll(ctx, env)
	}
	if c.Watch {
		return c.watch(ctx, env, account)
	}
	return c.once(ctx, env, account)
}

func (c *Command) account(ctx context.Context, env *target.Env) (account aws.Config, err error) {
	dir := c.Dir(*env)
	if c.own, c.adopted, err = c.FindAccount(ctx, env); err != nil {
		return aws.Config{}, err
	}

	if account, err = c.enterScope(ctx, *env); err == nil && c.adopted && !c.All {
		_, _ = fmt.Fprintf(env.Stderr, "Examining Region %s of the installation in %s.\n", terminal.Visible(account.Region), terminal.Visible(dir))
	}
	return account, err
}

// once examines the key stores, and repairs them on demand.
func (c *Command) once(ctx context.Context, env target.Env, account aws.Config) error {
	hsms := c.hsms(env, account)
	found, err := c.examine(ctx, env, account, hsms)
	if err != nil {
		c.printFailure(env, found, err)
		return cli.ExitStatus(cli.StatusUnexamined)
	}
	if err := c.print(env, found); err != nil {
		return err
	}
	if c.askLogin(ctx, &env, found) {
		return c.once(ctx, env, account)
	}
	switch {
	case !hasRepairs(found):
	case c.Fix:
		return c.fix(ctx, env, account, hsms, found)
	case !c.guest: // otherwise, the report says how to get credentials
		c.hintCredentials(env)
	}
	return outcome(found)
}

func hasRepairs(found diagnosis.Report) bool {
	return slices.ContainsFunc(found.Parts(), func(k diagnosis.KeyStore) bool { return len(k.Repair) > 0 })
}

// hintCredentials warns if pasted commands would not use the doctor's endpoint and credentials.
func (c *Command) hintCredentials(env target.Env) {
	switch {
	case c.JSON:
	case env.Target.RepairHint() != "":
		_, _ = fmt.Fprintln(env.Stderr, "\nhint:", env.Target.RepairHint())
	case c.adopted:
		_, _ = fmt.Fprintln(env.Stderr, "\nhint: before you paste the commands, run:", servicedir.LoadCommand("source", filepath.Join(c.Dir(env), "env")))
	}
}

func (c *Command) print(env target.Env, found diagnosis.Report) error {
	if c.JSON {
		return cli.PrintJSON(env.Stdout, found)
	}

	options := c.printOptions(env)
	if c.moved {
		options.PrepareShell = c.prepareShell(found.Region)
	}
	return Print(env.Stdout, found, options)
}

func (c *Command) printOptions(env target.Env) PrintOptions {
	return PrintOptions{
		Colour:     cli.IsTerminal(env.Stdout) && env.Getenv("NO_COLOR") == "",
		ShowAdvice: c.Production,
		Data:       c.dataFlag(),
	}
}

// dataFlag returns the value of --data if the operator has specified it.
func (c *Command) dataFlag() string {
	if c.adopted {
		return c.Data
	}
	return ""
}

// printFailure prints why there is no diagnosis. With --json, it also prints the report, which contains the error.
func (c *Command) printFailure(env target.Env, found diagnosis.Report, err error) {
	if c.JSON {
		err = errors.Join(err, cli.PrintJSON(env.Stdout, found))
	}
	_ = env.Report(err)
}

// watchInterval is the pause between two diagnoses. It leaves some of CloudTrail's two lookups a second to others.
const watchInterval = 3 * time.Second

// watch examines the key stores again and again until all is well.
func (c *Command) watch(ctx context.Context, env target.Env, account aws.Config) error {
	hsms := c.hsms(env, account)
	for separator := ""; ; separator = "\n" {
		found, err := c.examine(ctx, env, account, hsms)
		if cli.IsTerminal(env.Stdout) {
			separator = clearScreen
		}
		if !c.JSON {
			_, _ = io.WriteString(env.Stdout, separator)
		}
		if err != nil {
			c.printFailure(env, found, err) // it may be possible later
		} else if err := c.print(env, found); err != nil {
			return err
		} else if isWell(found) {
			return outcome(diagnosis.Report{
				Installation: found.Installation, Clusters: found.Clusters, OtherScopes: found.OtherScopes,
			})
		}
		select {
		case <-ctx.Done():
			return outcome(found)
		case <-time.After(watchInterval):
		}
	}
}

// isWell reports whether all key stores are connected and nothing is wrong with them.
func isWell(found diagnosis.Report) bool {
	waitsElsewhere := slices.ContainsFunc(found.OtherScopes, func(s diagnosis.ScopeSummary) bool {
		return s.Status != "" && s.Fails() && len(s.UnusableKeyStores) > 0
	})
	return !waitsElsewhere && !slices.ContainsFunc(found.Parts(), func(k diagnosis.KeyStore) bool {
		return len(k.Findings) > 0 || slices.ContainsFunc(k.Links, func(l diagnosis.Link) bool { return l.State != diagnosis.StateWell })
	})
}

const clearScreen = "\x1b[H\x1b[2J"

// outcome returns the exit status for a report, or nil if everything is well.
func outcome(found diagnosis.Report) error {
	status := exitStatus(found.OverallStatus())

	found.OtherScopes = nil
	if status != nil && found.OverallStatus() == diagnosis.StateWell {
		return elsewhereError{status}
	}
	return status
}

// elsewhereError is an exit status that only other accounts and Regions have caused.
type elsewhereError struct{ error }

func (e elsewhereError) Unwrap() error { return e.error }

func exitStatus(status string) error {
	switch status {
	case diagnosis.StateBroken:
		return cli.ExitStatus(cli.StatusBroken)
	case diagnosis.StateAtRisk:
		return cli.ExitStatus(cli.StatusAtRisk)
	case diagnosis.StateUnknown:
		return cli.ExitStatus(cli.StatusUnexamined)
	default:
		return nil
	}
}

// hsms asks the HSMs with the login in the environment. Without one, it leaves another account's HSMs
// to the API, because this host may have neither a route to them nor a client certificate.
func (c *Command) hsms(env target.Env, account aws.Config) gather.HSMs {
	hsms := hsmadmin.NewCLI(env.Env, c.CloudhsmCli).HSMs()
	hsms.Administrator = !c.NoHsmLogin && hsmadmin.HasAdminLogin(env.Env)
	if c.guest && !hsms.Administrator {
		return nil
	}
	hsms.CheckLoginScope = func(ctx context.Context, cluster string) error {
		return c.checkLoginScope(ctx, env, account, cluster)
	}
	return hsms
}

// examine diagnoses the key stores and checks the installation.
func (c *Command) examine(
	ctx context.Context, env target.Env, account aws.Config, hsms gather.HSMs,
) (diagnosis.Report, error) {
	addOtherScopes := c.searchOtherScopes(ctx, env)
	addLockedKeys := c.searchLockedKeys(ctx, account)

	found, err := c.diagnose(ctx, account, hsms, gather.Subject{Store: c.KeyStore, Key: c.Key})
	if err != nil {
		found.Region = account.Region
		return found.WithError(err), err
	}

	c.addInstallation(ctx, account, &found, addLockedKeys)
	addOtherScopes(&found)
	found.Status = found.OverallStatus()
	return found, nil
}

// addInstallation adds what does not belong to key stores and their clients.
func (c *Command) addInstallation(
	ctx context.Context, account aws.Config, found *diagnosis.Report, addLockedKeys func(*diagnosis.Report),
) {
	checks, warnings := c.examineInstallation(ctx, c.own)
	found.Installation = append(found.Installation, c.host.Examine(ctx, c.own, checks, c.Production)...)
	found.Warnings = append(found.Warnings, c.host.WithPublicURL(warnings)...)
	if len(checks) == 0 && account.BaseEndpoint != nil {
		found.Unchecked = append(found.Unchecked, diagnosis.Skipped("installation", "the installation",
			"this requires keyward:CheckInstallation in the management account"))
	}
	c.addExpirations(ctx, account, found, func(e diagnosis.Ending) bool { return !c.All || !hasScope(e) })
	addLockedKeys(found)
	found.Installation = diagnosis.LinkManuals(found.Installation)

	if c.Key != "" || c.KeyStore != "" {
		found.Unchecked = append(found.Unchecked, diagnosis.Skipped(diagnosis.LinkCalls,
			"other keys, clusters and Regions", "omit --key and --key-store"))
	}
	found.CompleteSealCommands(c.ownerFlags, c.host.SealCommand)
}

func (c *Command) diagnose(ctx context.Context, account aws.Config, hsms gather.HSMs, about gather.Subject) (diagnosis.Report, error) {
	if found, err := requireDatabase(ctx, account); err != nil {
		return found, err
	}
	config := gather.Config{AWS: account, HSMs: hsms, Tool: c.tool(), AdminPassword: hsmadmin.AdminPassword}
	if c.guest {
		config.Operator = c.own.Credentials
	}
	if c.guest && !c.Fix && !c.fixed {
		config.NoKeyTest = &diagnosis.Missing{
			Why:    "using another account's key requires a seal",
			Remedy: doctorCommand(c.dataFlag(), c.Account, account.Region, "--key", about.Key, "--fix"),
		}
	}

	facts, err := gather.Facts(ctx, config, about)
	if full, ok := checkDisk(ctx, account, err); ok {
		return diagnosis.Report{}, cli.Hinted(fmt.Errorf("%w\n%s", err, full.Text), full.Repair[0].Purpose)
	}
	overload := diagnosis.OverloadChecks(facts.Overloads)
	if err != nil {
		return diagnosis.Report{Installation: overload}, c.explain(withOverload(err, overload), account)
	}
	facts.KeepAll = c.Fix
	facts.Program = ownCommand()
	found := diagnosis.Diagnose(facts)
	found.Installation = overload
	return found, nil
}

// explain adds what to do to an error of a diagnosis that found no key stores.
func (c *Command) explain(err error, account aws.Config) error {
	if hint := endpointExpiryHint(err); hint != "" {
		return cli.Hinted(err, hint)
	}
	if _, unreachable := errors.AsType[*net.OpError](err); unreachable && account.BaseEndpoint != nil {
		return cli.Hinted(err, "is keyward running at AWS_ENDPOINT_URL? Start it, or use another node's URL. "+
			"If the endpoint has changed, run: source keyward-data/env")
	}
	if gather.Throttled(err) {
		return cli.Hinted(err, "the call was throttled; "+gather.ThrottledRemedy)
	}
	if refused, ok := errors.AsType[smithy.APIError](err); ok && refused.ErrorCode() == "CustomKeyStoreNotFoundException" {
		return cli.Hinted(err, "aws kms describe-custom-key-stores")
	}
	return err
}

// tool returns the command that runs the CloudHSM CLI in the shell that called this program.
func (c *Command) tool() string {
	if c.CloudhsmCli != "" {
		return terminal.Command(c.CloudhsmCli)
	}
	return ownCommand() + " cloudhsm-cli"
}

// ownCommand returns the command that runs keyward in the shell that called it.
func ownCommand() string {
	if _, err := exec.LookPath("keyward"); err == nil {
		return "keyward"
	}
	return terminal.Command(os.Args[0])
}

func (c *Command) FailureDocument(err error) any {
	if !c.JSON {
		return nil
	}
	return diagnosis.Report{}.WithError(err)
}
