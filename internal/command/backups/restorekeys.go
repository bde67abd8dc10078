package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/secret"
	"keyward/internal/command/cli"
	"keyward/internal/command/hsmadmin"
	"keyward/internal/command/target"
	"keyward/internal/operator"
)

// RestoreKeys is `keyward admin restore-keys`.
type RestoreKeys struct {
	Cluster string   `help:"The cluster to restore missing keys to." placeholder:"CLUSTER-ID"`
	File    string   `help:"Repair the corrupted key material or policy of each --key from this backup file. Use the newest complete backup. Requires a seal, such as the key file that unlocks the root key. Cannot be combined with --cluster." placeholder:"FILE" s3:""`
	Force   bool     `help:"Continue even if the backup can repair only part of a key, or might restore an outdated key policy. Applies only to --file."`
	Key     []string `help:"Restore only this KMS key's key material. Can be repeated." absent:"all KMS keys with missing key material" placeholder:"KEY-ID"`
	Label   []string `help:"Restore only keys with this label, searching all HSM users and cluster backups. Can be repeated." sep:"none" placeholder:"LABEL"`
	Backup  string   `help:"Restore from this cluster backup only. By default, the missing keys of every HSM user are restored. To select specific keys, add --key or --label." absent:"the newest backup that contains the key" placeholder:"BACKUP-ID"`
	DryRun  bool     `help:"List the keys without restoring them."`

	AllowDuplicateLabels bool `help:"Restore a key even if another key now has the same label. Applications may then fail to find either key by label."`
	AskPassword          bool `help:"Ask for the HSM admin password even without a terminal, and ignore CLOUDHSM_PIN."`
	hsmadmin.LoginFlags
	cli.S3Flag
	target.RootKeyFlags
}

// Needs implements target.Command.
func (c *RestoreKeys) Needs() target.Needs {
	return target.Needs{OpensData: true, ChangesData: true, Destructive: c.Force}
}

// Run prints a line for each key. The exit status is 1 if a key remains lost.
func (c *RestoreKeys) Run(ctx context.Context, env target.Env) error {
	if c.File != "" {
		return c.fromFile(ctx, env)
	}
	i, err := c.Open(ctx, env)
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
	r := hsmadmin.KeyRestoration{
		Cluster: c.Cluster, Backup: c.Backup, Key: c.Key, Label: c.Label, DryRun: c.DryRun,
		PasswordFile: c.PasswordFile, Data: c.Data,
	}
	t, err := r.Restore(ctx, env, i, in)
	const question = "%d key(s) were skipped because their labels are in use. Restoring them can make applications " +
		"fail or use the wrong key. Restore them?"
	if err == nil && t.Duplicates > 0 && !c.DryRun && env.Confirms(ctx, question, t.Duplicates) {
		in.AllowDuplicateLabels = aws.Bool(true)
		t, err = r.Restore(ctx, env, i, in)
	}
	switch {
	case err != nil:
		return err
	case t.Duplicates > 0:
		return cli.Hinted(
			fmt.Errorf("%d of %d keys were not restored, %d of them because of duplicate labels", t.Lost, t.Keys, t.Duplicates),
			"to restore them anyway, add --allow-duplicate-labels; or first relabel the existing key with: keyward "+
				"cloudhsm-cli key set-attribute",
		)
	case t.Lost > 0:
		return cli.Hinted(fmt.Errorf("%d of %d keys cannot be restored", t.Lost, t.Keys), "to list the cluster backups "+
			"and their missing keys: keyward admin cluster-copies")
	default:
		return nil
	}
}

// login returns the name and password of an admin of the HSMs.
func (c *RestoreKeys) login(ctx context.Context, env target.Env) (string, secret.Bytes, error) {
	if c.AskPassword {
		env = env.With(hsmadmin.PinVariable, "")
	}
	login, err := c.GivenLogin(env.Env)
	user := cmp.Or(login.User, "admin")
	if err != nil || !login.Password.Empty() {
		return user, login.Password, err
	}

	var password secret.Bytes
	if c.AskPassword || cli.IsTerminal(env.Stdin) {
		password, err = env.Dialog().Password(ctx, "HSM admin password: ")
	}
	if errors.Is(err, io.EOF) || err == nil && password.Empty() {
		err = cli.Hinted(hsmadmin.ErrNoPassword, hsmadmin.AdminPasswordHint)
	}
	return user, password, err
}
