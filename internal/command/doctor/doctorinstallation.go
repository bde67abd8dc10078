package doctor

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/delay"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/gather"
	"keyward/internal/installation"
	"keyward/internal/operator"
	"keyward/internal/server"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/identity/signin"
)

// Time limits of the doctor's calls about the installation.
const (
	checksTimeout   = time.Minute     // keyward waits for 45 seconds if a node does not answer
	warningsTimeout = 5 * time.Second // warnings are less important than the rest of the report
)

// examineInstallation returns the checks and the other dangers of an installation of keyward. AWS has neither,
// and users may lack the permissions.
func (c *Command) examineInstallation(ctx context.Context, account aws.Config) (checks []diagnosis.Check, warnings []string) {
	checks, warnings = c.askInstallation(ctx, account)
	if c.Production && !slices.ContainsFunc(checks, func(c diagnosis.Check) bool { return c.Name == diagnosis.CheckByHand }) {
		checks = append(checks, diagnosis.Check{
			Name: diagnosis.CheckMode, State: diagnosis.StateUnknown,
			Text: "--production requires a keyward server, " +
				"and the keyward:CheckInstallation permission in the management account",
		})
	}
	return checks, warnings
}

func (c *Command) askInstallation(ctx context.Context, account aws.Config) (checks []diagnosis.Check, warnings []string) {
	if account.BaseEndpoint == nil {
		return nil, nil
	}
	call := func(limit time.Duration, operation string, in, out any) error {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return operatorclient.New(account).Call(ctx, operation, in, out)
	}
	var checked operator.CheckInstallationOutput
	var listed operator.ListWarningsOutput
	err := call(checksTimeout, "CheckInstallation", &operator.CheckInstallationInput{Production: &c.Production}, &checked)
	c.ownerFlags = checked.OwnerFlags
	unlisted := call(warningsTimeout, "ListWarnings", &operator.ListWarningsInput{OmitChecks: new(err == nil)}, &listed)
	mayBeKeyward := unlisted == nil || errors.Is(err, context.DeadlineExceeded) || gather.Throttled(err)
	if err != nil && !target.IsUnavailable(err) && mayBeKeyward {
		checked.Checks = []diagnosis.Check{{Name: diagnosis.CheckStart, State: diagnosis.StateUnknown, Text: err.Error()}}
	} else if gather.Throttled(unlisted) {
		checked.Checks = append(checked.Checks, diagnosis.Check{Name: "warnings", State: diagnosis.StateUnknown, Text: unlisted.Error()})
	}
	if err == nil && unlisted != nil && !gather.Throttled(unlisted) {
		checked.Checks = append(checked.Checks, diagnosis.Check{
			Name: "warnings", State: diagnosis.StateUnknown, Optional: true, Label: diagnosis.LabelUnchecked, Text: unlisted.Error(),
		})
	}
	if full, ok := checkDisk(ctx, account, err); ok {
		checked.Checks = []diagnosis.Check{full}
	}
	if address, err := signin.ParseURL(*account.BaseEndpoint); err == nil {
		for n, warning := range listed.Warnings {
			listed.Warnings[n] = strings.ReplaceAll(warning, operator.UnknownAddress, address)
		}
	}
	return checked.Checks, listed.Warnings
}

// requireDatabase returns an error, and a report with its check, if the node at the endpoint cannot use its database. Calls would fail only after
// their retries, and without the cause. It asks twice, because a busy node can be late with one poll.
func requireDatabase(ctx context.Context, account aws.Config) (diagnosis.Report, error) {
	if account.BaseEndpoint == nil {
		return diagnosis.Report{}, nil
	}
	missing := func() bool {
		return target.NotReadyCause(ctx, *account.BaseEndpoint, target.ReadyPath+"?fresh") == server.CauseDatabase
	}
	if !missing() || !delay.Sleep(ctx, time.Second) || !missing() {
		return diagnosis.Report{}, nil
	}
	const advice = "Restore PostgreSQL or the network connection to it. Do not restart any node: " +
		"nodes cannot start without the database, and a restart ends the node's grace period. " +
		"See the node's log for the cause."
	text := "the node at " + *account.BaseEndpoint + " cannot use its database, which is down, unreachable or read-only, so no key store was examined"
	check := diagnosis.Check{Name: diagnosis.CheckLogin, State: diagnosis.StateUnknown, Text: text, Repair: []diagnosis.Step{{Purpose: advice}}}
	check.Manual = "docs/high-availability/database-failover.md"
	return diagnosis.Report{KeyStores: []diagnosis.KeyStore{}, Installation: []diagnosis.Check{check}}, cli.Hinted(errors.New(text), advice)
}

// checkDisk reports whether a full disk has failed a call. It makes no further call, because none could be recorded. It learns the callers
// only if the user may read the data directory.
func checkDisk(ctx context.Context, account aws.Config, failure error) (diagnosis.Check, bool) {
	if account.BaseEndpoint == nil || internalCause(failure) != server.CauseDiskFull {
		return diagnosis.Check{}, false
	}
	p := diagnosis.Process{
		LowSpace: "A disk is full, so all requests fail.",
		Callers:  "The server log identifies the disk and the callers that generate the most audit events.",
	}
	dir := installation.Dir(os.Getenv(cli.DataVariable))
	local, _ := installation.ReadEnvironment(dir.Path(installation.EnvFile)) // the directory may be another installation's
	if local.Endpoint == *account.BaseEndpoint && dir.LowSpace() != "" {
		p.LowSpace += " " + dir.LowSpace()
		if i, err := installation.Open(ctx, installation.Config{Data: string(dir)}, installation.Options{Mode: installation.Read}); err == nil {
			p.Callers = cloudtrail.LargestCallers(ctx, i.DB.Trail())
			_ = i.Close() // it was only read
		}
	}
	return diagnosis.FullDisk(p), true
}

// internalCause returns the server.ReadyCauseHeader that explains an internal error, or "".
func internalCause(failure error) string {
	refused, ok := errors.AsType[smithy.APIError](failure)
	if !ok || !strings.Contains(refused.ErrorCode(), "Internal") {
		return ""
	}

	var answered interface{ HTTPResponse() *smithyhttp.Response }
	if !errors.As(failure, &answered) {
		return ""
	}
	return answered.HTTPResponse().Header.Get(server.ReadyCauseHeader)
}
