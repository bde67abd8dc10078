package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/command/hsmadmin"
	"keyward/internal/operator"
)

// restoreKeys is `keyward admin restore-keys`.
type restoreKeys struct {
	Cluster string   `help:"The cluster to restore missing keys to." placeholder:"CLUSTER-ID"`
	File    string   `help:"Repair the corrupted key material or policy of each --key from this backup file. Use the newest complete backup. Requires a seal, such as the key file that unlocks the root key. Cannot be combined with --cluster." placeholder:"FILE" s3:""`
	Force   bool     `help:"Continue even if the backup can repair only part of a key, or might restore an outdated key policy. Applies only to --file."`
	Key     []string `help:"Restore only this KMS key's key material. Can be repeated." absent:"all KMS keys with missing key material" placeholder:"KEY-ID"`
	Label   []string `help:"Restore only keys with this label, searching all HSM users and cluster backups. Can be repeated." sep:"none" placeholder:"LABEL"`
	Backup  string   `help:"Restore from this cluster backup only. By default, the missing keys of every HSM user are restored. To select specific keys, add --key or --label." absent:"the newest backup that contains the key" placeholder:"BACKUP-ID"`
	DryRun  bool     `help:"List the keys without restoring them."`

	AllowDuplicateLabels bool `help:"Restore a key even if another key now has the same label. Applications may then fail to find either key by label."`
	AskPassword          bool `help:"Ask for the HSM admin password even without a terminal, and ignore CLOUDHSM_PIN."`
	hsmAdminFlags
	s3Flag
	rootKeyFlags
}

// Needs implements Command.
func (c *restoreKeys) Needs() Needs {
	return Needs{OpensData: true, ChangesData: true, Destructive: c.Force}
}

// Run prints a line for each key. The exit status is 1 if a key remains lost.
func (c *restoreKeys) Run(ctx context.Context, env TargetEnv) error {
	if c.File != "" {
		return c.fromFile(ctx, env)
	}
	i, err := c.open(ctx, env)
	if err != nil {
		return err
	}
	user, password, err := c.login(ctx, env)
	if err != nil {
		return err
	}
	defer password.Wipe()
	in := operator.RestoreKeysInput{
		ClusterId: &c.Cluster, KeyIds: c.Key, Labels: c.Label, DryRun: &c.DryRun, AllowDuplicateLabels: &c.AllowDuplicateLabels,
		Username: &user, Password: aws.String(string(password.Expose())),
	}
	in.BackupId = operation.Optional(c.Backup)
	r := keyRestoration{
		Cluster: c.Cluster, Backup: c.Backup, Key: c.Key, Label: c.Label, DryRun: c.DryRun,
		PasswordFile: c.PasswordFile, Data: c.Data,
	}
	t, err := r.restore(ctx, env, i, in)
	const question = "%d key(s) were skipped because their labels are in use. Restoring them can make applications " +
		"fail or use the wrong key. Restore them?"
	if err == nil && t.duplicates > 0 && !c.DryRun && env.confirms(ctx, question, t.duplicates) {
		in.AllowDuplicateLabels = aws.Bool(true)
		t, err = r.restore(ctx, env, i, in)
	}
	switch {
	case err != nil:
		return err
	case t.duplicates > 0:
		return hinted{
			fmt.Errorf("%d of %d keys were not restored, %d of them because of duplicate labels", t.lost, t.keys, t.duplicates),
			"to restore them anyway, add --allow-duplicate-labels; or first relabel the existing key with: keyward " +
				"cloudhsm-cli key set-attribute",
		}
	case t.lost > 0:
		return hinted{fmt.Errorf("%d of %d keys cannot be restored", t.lost, t.keys), "to list the cluster backups " +
			"and their missing keys: keyward admin cluster-copies"}
	default:
		return nil
	}
}

// keyRestoration restores keys from a cluster's backups. Its fields are the flags of
// `keyward admin restore-keys` that its messages depend on.
type keyRestoration struct {
	Cluster, Backup    string
	Key, Label         []string
	DryRun             bool
	PasswordFile, Data string
}

// keyTally counts the keys that a cluster lacked.
type keyTally struct {
	keys       int
	lost       int // of keys: not restored
	duplicates int // of lost: only because of their labels
}

// restore calls RestoreKeys for all pages, and prints their keys.
func (c keyRestoration) restore(ctx context.Context, env TargetEnv, i *connection, in operator.RestoreKeysInput) (t keyTally, err error) {
	for {
		var out operator.RestoreKeysOutput
		if err := i.call(ctx, "restoring keys", "RestoreKeys", &in, &out); err != nil {
			return t, err
		}
		var text strings.Builder
		for _, k := range out.Keys {
			text.WriteString(c.describe(k) + "\n")
			if t.keys++; k.Problem != nil {
				t.lost++
			}
			if aws.ToBool(k.DuplicateLabel) {
				t.duplicates++
			}
		}
		in.NextToken = out.NextToken
		if in.NextToken == nil {
			if t.keys == 0 && len(c.Label) > 0 && len(out.Held) == 0 {
				return t, hinted{errors.New("the installation runs an earlier release, which searches only one backup for each label"),
					"upgrade it, or try each backup of `keyward admin cluster-copies` with --backup BACKUP-ID --dry-run instead of --label"}
			}
			c.conclude(&text, t.keys, out)
		}
		if _, err := fmt.Fprint(env.Stdout, text.String()); err != nil || in.NextToken == nil {
			return t, err
		}
	}
}

func keyName(k operator.RestoredKey) string {
	switch {
	case k.KeyId != nil:
		return "key material for KMS key " + arn.KeyWithAlias(*k.KeyId, terminal.Visible(aws.ToString(k.Alias)))
	case k.Owner != nil:
		return fmt.Sprintf("%s %q of %s", aws.ToString(k.Class), aws.ToString(k.Label), terminal.Visible(*k.Owner))
	default:
		return fmt.Sprintf("key %q", aws.ToString(k.Label))
	}
}

func (c keyRestoration) describe(k operator.RestoredKey) string {
	name, backup := keyName(k), aws.ToString(k.BackupId)
	switch {
	case aws.ToBool(k.DuplicateLabel):
		return fmt.Sprintf("skipping %s in %s: %s", name, backup, terminal.Visible(aws.ToString(k.Problem)))
	case k.Problem != nil:
		return fmt.Sprintf("cannot restore %s: %s", name, terminal.Visible(*k.Problem))
	case c.DryRun:
		return fmt.Sprintf("would restore %s from %s", name, backup)
	default:
		return fmt.Sprintf("restored %s from %s", name, backup)
	}
}

func (c keyRestoration) conclude(text *strings.Builder, keys int, out operator.RestoreKeysOutput) {
	switch {
	case keys > 0:
	case len(c.Label) > 0:
		for _, k := range out.Held {
			fmt.Fprintf(text, "The cluster already contains %s.\n", keyName(k))
		}
		fmt.Fprintf(text, "No other key with a matching label was found in %s.\n", cmp.Or(c.Backup, "its backups"))
	case len(c.Key) > 0:
		text.WriteString("None of these KMS keys is missing key material.\n")
	case c.Backup != "":
		fmt.Fprintf(text, "No KMS key is missing key material, "+
			"and the cluster already contains all application keys in %s.\n", c.Backup)
	default:
		text.WriteString("No KMS key is missing key material. For other keys, add --label LABEL or --backup BACKUP-ID.\n")
	}
	for _, id := range out.DamagedBackups {
		fmt.Fprintf(text, "%s is corrupted and was not searched.\n", id)
	}
	for _, fork := range out.Forks {
		command := []string{"keyward", "admin", "restore-keys", "--cluster", c.Cluster, "--backup", fork}
		if c.PasswordFile != "" {
			command = append(command, "--password-file", c.PasswordFile)
		}
		if c.Data != "" {
			command = append(command, "--data", c.Data)
		}
		fmt.Fprintf(text, "The fork %s (data from a former HSM) contains application keys that are missing from the "+
			"cluster. To restore them:\n"+
			"%s\n", fork, terminal.Command(command...))
	}
}

// login returns the name and password of an admin of the HSMs.
func (c *restoreKeys) login(ctx context.Context, env TargetEnv) (string, secret.Bytes, error) {
	if c.AskPassword {
		env = env.with(hsmadmin.PinVariable, "")
	}
	login, err := c.givenLogin(env.Env)
	user := cmp.Or(login.User, "admin")
	if err != nil || !login.Password.Empty() {
		return user, login.Password, err
	}

	var password secret.Bytes
	if c.AskPassword || isTerminal(env.Stdin) {
		password, err = env.dialog().Password(ctx, "HSM admin password: ")
	}
	if errors.Is(err, io.EOF) || err == nil && password.Empty() {
		err = hinted{hsmadmin.ErrNoPassword, adminPasswordHint}
	}
	return user, password, err
}
