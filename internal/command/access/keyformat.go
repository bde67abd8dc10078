package access

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/smithy-go"

	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/operator"
)

// setFormatCommand is `keyward admin key set-format`.
type setFormatCommand struct {
	Format string   `arg:"" enum:"aws,compact" help:"aws for the length and prefix of AWS KMS's ciphertexts, or compact for shorter ones."`
	Keys   []string `arg:"" optional:"" list:"" name:"key" help:"Key IDs, key ARNs, alias names (alias/NAME) or alias ARNs."`
	All    bool     `help:"Switch the keys of all accounts and Regions. Requires installation-wide permissions."`
	DryRun bool     `help:"Show the change without making it."`
	cli.JSONFlag
	target.InstallationFlags
}

// formatEffects says what a switch to each format means for applications.
var formatEffects = map[string]string{
	"aws": "New ciphertexts grow by up to 73 bytes, or 100 characters in Base64. " +
		"An encrypted 32-byte data key has 184 bytes, and must fit where your applications store it.",
	"compact": "New ciphertexts shrink by up to 73 bytes. " +
		"Applications that expect the length or prefix of AWS KMS, such as WAL-G, cannot read them.",
}

// progressInterval is the time between two lines of progress.
const progressInterval = 2 * time.Second

// Needs implements target.Command.
func (c *setFormatCommand) Needs() target.Needs { return target.Needs{Destructive: c.All && !c.DryRun} }

// Help implements kong.HelpProvider.
func (*setFormatCommand) Help() string {
	return "Sets the format of the ciphertexts that symmetric encryption keys write from now on. " +
		"Existing ciphertexts still decrypt, and you can switch back. Multi-Region keys switch with all " +
		"their replicas. With --all, the command asks for confirmation in a terminal. " +
		"To see each key's format, run \"keyward admin key list\"."
}

// Validate is called by the parser.
func (c *setFormatCommand) Validate() error {
	if c.All == (len(c.Keys) > 0) {
		return errors.New("specify either keys or --all")
	}
	return nil
}

// Run switches one key after the other. It can be repeated after a failure.
func (c *setFormatCommand) Run(ctx context.Context, env target.Env) error {
	run := formatRun{setFormatCommand: c, env: env, seen: map[string]bool{}}
	defer run.record()

	var err error
	if run.conn, err = c.Open(ctx, env); err != nil {
		return err
	}

	names := c.Keys
	if c.All {
		if names, err = run.listOthers(ctx); err != nil {
			return err
		}
	}
	if err := run.announce(ctx, len(names)); err != nil {
		return err
	}

	if err := run.switchAll(ctx, names); err != nil {
		return err
	}
	return run.conclude()
}

// formatRun is the state of a running setFormatCommand.
type formatRun struct {
	*setFormatCommand
	env  target.Env
	conn *target.Connection

	seen     map[string]bool // ARNs
	changed  int
	gaps     []error // why keys may be missing from --all
	finished bool
}

// listOthers returns the ARNs of all keys that have another format.
func (r *formatRun) listOthers(ctx context.Context) (arns []string, _ error) {
	list := keyListCommand{All: true}
	gaps, err := list.readPages(ctx, r.conn, func(page *operator.ListKeyInventoryOutput) error {
		for _, k := range page.Keys {
			// A node of the previous release reports no formats. Its keys must not pass as switched.
			hasFormat := k.KeySpec == string(types.KeySpecSymmetricDefault) &&
				k.KeyManager == string(types.KeyManagerTypeCustomer)
			if hasFormat && aws.ToString(k.CiphertextFormat) != r.Format {
				arns = append(arns, k.KeyArn)
			}
		}
		return nil
	})

	for _, gap := range gaps {
		if gap.Reason == operator.GapUnreadable {
			r.gaps = append(r.gaps, fmt.Errorf("keys may have been skipped. %s", gap.Message))
		}
	}
	return arns, err
}

// announce explains the effect, and lets the operator confirm --all.
func (r *formatRun) announce(ctx context.Context, keys int) error {
	if keys == 0 {
		return nil
	}
	if _, err := fmt.Fprintln(r.env.Stderr, formatEffects[r.Format]); err != nil {
		return err
	}

	if !r.All || r.DryRun || !cli.IsTerminal(r.env.Stdin) {
		return nil
	}
	return r.env.ConfirmQuestion(ctx, fmt.Sprintf("Switch %s in all accounts?", countKeys(keys)))
}

func (r *formatRun) switchAll(ctx context.Context, names []string) error {
	reported := time.Now()

	for n, name := range names {
		if r.seen[name] { // as the replica of an earlier key
			continue
		}

		in := operator.SetCiphertextFormatInput{KeyId: name, Format: r.Format, DryRun: &r.DryRun}
		var out operator.SetCiphertextFormatOutput
		err := r.conn.Call(ctx, "SetCiphertextFormat", &in, &out)
		if r.All && isNotFound(err) { // deleted since it was listed
			continue
		}
		if err != nil {
			return r.conn.Explain("setting the ciphertext format of "+name, "SetCiphertextFormat", err)
		}

		for _, k := range out.Keys {
			if err := r.report(k); err != nil {
				return err
			}
		}

		if time.Since(reported) >= progressInterval {
			reported = time.Now()
			_, _ = fmt.Fprintf(r.env.Stderr, "… %s of %s\n", terminal.Thousands(n+1), countKeys(len(names)))
		}
	}
	return nil
}

func (r *formatRun) report(k operator.KeyFormat) error {
	if r.seen[k.KeyArn] {
		return nil
	}
	r.seen[k.KeyArn] = true

	text := "already " + r.Format
	if k.PreviousFormat != r.Format {
		text = k.PreviousFormat + " -> " + r.Format
		r.changed++
	}

	if _, err := fmt.Fprintln(r.env.Stdout, terminal.Visible(k.KeyArn+": "+text)); err != nil {
		return err
	}
	return r.env.RecordItem("keys", k)
}

func (r *formatRun) conclude() error {
	r.finished = true

	text := fmt.Sprintf("Switched %s to the %s format.", countKeys(r.changed), r.Format)
	if r.changed == 0 {
		text = "No key needs to be switched."
	} else if r.DryRun {
		text = fmt.Sprintf("Would switch %s to the %s format.", countKeys(r.changed), r.Format)
	}
	if _, err := fmt.Fprintln(r.env.Stdout, text); err != nil {
		return err
	}

	r.env.ReportWarnings(r.gaps)
	if len(r.gaps) > 0 {
		return cli.ExitStatus(cli.StatusIncomplete)
	}
	return nil
}

// record completes the result of --json, also after a failure.
func (r *formatRun) record() {
	r.env.Record(cli.Object{
		"format": r.Format, "dryRun": r.DryRun, "changed": r.changed,
		"complete": r.finished && len(r.gaps) == 0,
	})
	if len(r.seen) == 0 {
		r.env.Record(cli.Object{"keys": []operator.KeyFormat{}})
	}
}

func isNotFound(err error) bool {
	failure, ok := errors.AsType[smithy.APIError](err)
	return ok && failure.ErrorCode() == "NotFoundException"
}

func countKeys(n int) string {
	if n == 1 {
		return "1 key"
	}
	return terminal.Thousands(n) + " keys"
}
