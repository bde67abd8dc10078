package seals

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/base/delay"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/diagnosis"
	"keyward/internal/operator"
)

// RotateRootKey is `keyward admin rotate-root-key`.
type RotateRootKey struct {
	EnableIntegrity bool `help:"Also enable database integrity protection if it is off. Existing records are trusted as they are, and later tampering is detected."`
	target.RootKeyFlags
}

const stepsAfterRotation = `Create a new backup now: earlier copies of root.key cannot decrypt this database.
After a compromise, a stolen passphrase exposes the new root key, unless you changed it first (docs/operations/seals.md#change-the-recovery-passphrase).
A captured TPM, device or KMS response also exposes it, unless you ran keyward admin seal renew before this rotation.
The old root key can still decrypt older backups, older copies and HSM data directories.
KMS keys, access keys, passwords, sessions, and the endpoint CA, ACME and audit log keys have not changed.
After a compromise, continue with the recovery steps, which include keyward admin replace-secrets.
`

// Needs implements target.Command.
func (c *RotateRootKey) Needs() target.Needs {
	return target.Needs{OpensData: true, Destructive: c.EnableIntegrity}
}

// Help implements kong.HelpProvider.
func (*RotateRootKey) Help() string {
	return "keyward must be running, and keeps serving requests. If a seal was compromised, remove or renew it " +
		"first. Specify a seal (and --database for a multi-node installation) only if the command asks for one."
}

// Run rotates the root key, and waits until no old secret opens anything in the database.
func (c *RotateRootKey) Run(ctx context.Context, env target.Env) error {
	const doing = "rotating the root key"
	i, err := c.Open(ctx, env)
	if err != nil {
		return err
	}
	if c.SealConfig().NamesSeal() {
		if err := c.ChangeSeals(ctx, env, doing, func(s *rootkey.Seals) error { s.Publish(); return nil }); err != nil {
			return err
		}
	}
	var begun operator.RotateRootKeyOutput
	operation := "RotateRootKey"
	if c.EnableIntegrity {
		operation = "AdoptRecords"
	}
	if err := i.Perform(ctx, doing, operation, &operator.RotateRootKeyInput{}, &begun); err != nil {
		return err
	}
	secret := aws.ToInt64(begun.Secret)
	if err := awaitRotation(ctx, env, i, secret); err != nil {
		return fmt.Errorf("the rotation continues in the background while keyward is running, and logs a "+
			"FinishRootKeyRotation audit event when it completes: %w", err)
	}
	if aws.ToBool(begun.Adopting) {
		_, _ = fmt.Fprint(env.Stderr, "Integrity protection is now enabled. All existing records are trusted, even "+
			"if they were tampered with. Future tampering will be detected.\n"+
			"Start keyward with --require-proofs from now on, so that it also rejects older, "+
			"unprotected database dumps.\n")
	} else if c.EnableIntegrity {
		_, _ = fmt.Fprintln(env.Stderr, "Integrity protection was already enabled, so --enable-integrity had no effect.")
	}
	for _, warning := range begun.SilentNodes {
		env.ReportWarnings([]error{errors.New(warning)})
	}

	err = reportRotation(ctx, env, i, begun)
	_, _ = fmt.Fprint(env.Stderr, stepsAfterRotation)
	return err
}

// reportRotation lets the running processes try their seals on the new secret. The others got it without being used, and may be dead.
func reportRotation(ctx context.Context, env target.Env, i *target.Connection, done operator.RotateRootKeyOutput) error {
	rotated := fmt.Sprint("rotated the root key to secret ", aws.ToInt64(done.Secret))
	var checked operator.CheckInstallationOutput
	if err := i.Perform(ctx, "testing the seals", "CheckInstallation", &operator.CheckInstallationInput{}, &checked); err != nil {
		env.ReportWarnings([]error{err})
	}
	for _, c := range checked.Checks {
		if c.Name == diagnosis.CheckStart && c.State == diagnosis.StateAtRisk {
			return cli.Hinted(fmt.Errorf("%s, but a seal cannot unlock it. %s", rotated, c.Sentence()), "keyward doctor")
		}
	}
	result := rotated + ", for the seals " + terminal.Visible(strings.Join(done.Seals, ", "))
	if untried := slices.DeleteFunc(done.Seals, func(s string) bool { return slices.Contains(checked.TriedSeals, s) }); len(untried) > 0 {
		result += "\nnot tested: " + terminal.Visible(strings.Join(untried, ", ")) +
			"; test each seal with keyward admin seal list and --seal-key FILE, --seal-passphrase-file FILE or --seal URI"
	}
	_, err := fmt.Fprintln(env.Stdout, result)
	return err
}

// awaitRotation waits until the rotation to a secret has finished.
func awaitRotation(ctx context.Context, env target.Env, i *target.Connection, secret int64) error {
	progress := cli.CommandProgress(env.Stderr)
	defer progress.Begin("", 0)
	progress.Begin("re-encrypting the secrets in the database", 0)
	reported := ""
	for pause := 50 * time.Millisecond; delay.Sleep(ctx, pause); pause = min(2*pause, time.Second) {
		var now operator.GetRootKeyRotationOutput
		if err := i.Perform(ctx, "waiting for the rotation", "GetRootKeyRotation", &operator.GetRootKeyRotationInput{}, &now); err != nil {
			return err
		}
		if aws.ToInt64(now.Finished) >= secret {
			return nil
		}
		if problem := aws.ToString(now.Problem); problem != "" && problem != reported {
			reported = problem
			progress.Begin("retrying after an error: "+terminal.Visible(problem), 0)
		}
	}
	return ctx.Err()
}
