package command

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
	"keyward/internal/diagnosis"
	"keyward/internal/operator"
)

// rotateRootKey is `keyward admin rotate-root-key`.
type rotateRootKey struct {
	Adopt bool `help:"Also prove all records of an upgraded installation as they are now, and refuse edited ones from then on."`
	rootKeyFlags
}

// Help implements kong.HelpProvider.
func (*rotateRootKey) Help() string {
	return "The installation must run, and keeps serving calls. If a seal was compromised, remove or renew it first. " +
		"The command needs a seal only if it asks for one, and then --database for nodes. Earlier releases cannot open the installation afterwards."
}

// Run rotates the root key, and waits until no old secret opens anything in the database.
func (c *rotateRootKey) Run(ctx context.Context, env Env) error {
	const doing = "rotating the root key"
	i, err := c.open(ctx, env)
	if err != nil {
		return err
	}
	if c.config().NamesSeal() {
		if err := c.change(ctx, env, doing, func(s *rootkey.Seals) error { s.Publish(); return nil }); err != nil {
			return err
		}
	}
	var begun operator.RotateRootKeyOutput
	operation := "RotateRootKey"
	if c.Adopt {
		operation = "AdoptRecords"
	}
	if err := i.call(ctx, doing, operation, &operator.RotateRootKeyInput{}, &begun); err != nil {
		return err
	}
	secret := aws.ToInt64(begun.Secret)
	if err := awaitRotation(ctx, env, i, secret); err != nil {
		return fmt.Errorf("the rotation goes on whenever keyward runs, and the audit trail has FinishRootKeyRotation at its end: %w", err)
	}
	_, _ = fmt.Fprint(env.Stderr, "Make a new backup now: copies of root.key from before do not open this database.\n"+
		"After a theft, give backups a new passphrase first: with the stolen one, a new backup reveals the new secret.\n"+
		"So does a captured response of a TPM, device or KMS seal, unless keyward admin seal renew ran before this rotation.\n"+
		"The old root key still opens older backups and copies, and the directories of HSMs. Keys, access keys and passwords have not changed.\n"+
		"Nor have sessions, or the keys of the endpoint's CA, of ACME and of the audit trail. After a theft, run keyward admin replace-secrets last.\n")
	if aws.ToBool(begun.Adopting) {
		_, _ = fmt.Fprint(env.Stderr, "All records were adopted as they were, including any that others had edited. Later edits are refused.\n"+
			"Start keyward with --require-proofs from now on, so that it also refuses a dump from before.\n")
	} else if c.Adopt {
		_, _ = fmt.Fprintln(env.Stderr, "Nothing was adopted, because the installation had proofs already.")
	}
	for _, warning := range begun.SilentNodes {
		reportWarnings(env, []error{errors.New(warning)})
	}
	return reportRotation(ctx, env, i, begun)
}

// reportRotation lets the running processes try their seals on the new secret. The others got it without being used, and may be dead.
func reportRotation(ctx context.Context, env Env, i *connection, done operator.RotateRootKeyOutput) error {
	rotated := fmt.Sprint("rotated the root key to secret ", aws.ToInt64(done.Secret))
	var checked operator.CheckInstallationOutput
	if err := i.call(ctx, "trying the seals", "CheckInstallation", &operator.CheckInstallationInput{}, &checked); err != nil {
		reportWarnings(env, []error{err})
	}
	for _, c := range checked.Checks {
		if c.Name == diagnosis.CheckStart && c.State == diagnosis.StateAtRisk {
			return hinted{fmt.Errorf("%s, but a seal does not open it. %s", rotated, c.Sentence()), "keyward doctor"}
		}
	}
	result := rotated + ", for the seals " + terminal.Visible(strings.Join(done.Seals, ", "))
	if untried := slices.DeleteFunc(done.Seals, func(s string) bool { return slices.Contains(checked.TriedSeals, s) }); len(untried) > 0 {
		result += "\nnot tried: " + terminal.Visible(strings.Join(untried, ", ")) +
			"; try each with keyward admin seal list and --seal-key FILE, --seal-passphrase-file FILE or --seal URI"
	}
	_, err := fmt.Fprintln(env.Stdout, result)
	return err
}

// awaitRotation waits until the rotation to a secret has finished.
func awaitRotation(ctx context.Context, env Env, i *connection, secret int64) error {
	progress := commandProgress(env.Stderr)
	defer progress.begin("", 0)
	progress.begin("encrypting the database's secrets again", 0)
	reported := ""
	for pause := 50 * time.Millisecond; delay.Sleep(ctx, pause); pause = min(2*pause, time.Second) {
		var now operator.GetRootKeyRotationOutput
		if err := i.call(ctx, "waiting for it", "GetRootKeyRotation", &operator.GetRootKeyRotationInput{}, &now); err != nil {
			return err
		}
		if aws.ToInt64(now.Finished) >= secret {
			return nil
		}
		if problem := aws.ToString(now.Problem); problem != "" && problem != reported {
			reported = problem
			progress.begin("retrying after an error: "+terminal.Visible(problem), 0)
		}
	}
	return ctx.Err()
}
