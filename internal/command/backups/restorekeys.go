package backups

import (
	"context"
	"errors"
	"fmt"

	"github.com/alecthomas/kong"
	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/command/cli"
	"keyward/internal/command/hsmadmin"
	"keyward/internal/command/target"
	"keyward/internal/operator"
)

// RestoreKeys is `keyward admin restore-keys`.
type RestoreKeys struct {
	Cluster string   `help:"The cluster to restore missing keys to." placeholder:"CLUSTER-ID"`
	File    string   `help:"Use this backup file. Without --missing, repair the corrupted key material or policy of each --key from it. Requires a seal, such as the key file that unlocks the root key. Cannot be combined with --cluster." placeholder:"FILE" s3:""`
	Missing bool     `help:"Add the keys and key material that the installation lacks from its backups. --file can name another file, directory or s3://BUCKET/PREFIX. Keys return disabled, and nothing is overwritten."`
	Force   bool     `help:"Continue even if the backup can repair only part of a key, or might restore an outdated key policy. Applies only to --file."`
	Key     []string `help:"Restore only this KMS key or its key material. Can be repeated." absent:"all KMS keys with missing key material; with --missing, everything that is newer than the last restored backup" placeholder:"KEY-ID" list:""`
	Label   []string `help:"Restore only keys with this label, searching all HSM users and cluster backups. Can be repeated." sep:"none" placeholder:"LABEL"`
	Backup  string   `help:"Restore from this cluster backup only. By default, the missing keys of every HSM user are restored. To select specific keys, add --key or --label." absent:"the newest backup that contains the key" placeholder:"BACKUP-ID"`
	DryRun  bool     `help:"List the keys without restoring them."`

	DefaultPolicy  bool   `help:"With --missing, give every returning key the default key policy and no grants. Use --key to limit it."`
	PassphraseFile string `help:"With --missing, read the backup's passphrase from this file." absent:"decrypt the backup with the root key or the seal, or prompt for the passphrase" placeholder:"FILE"`
	cli.AsOfFlag

	AllowDuplicateLabels bool `help:"Restore a key even if another key now has the same label. Applications may then fail to find either key by label."`
	AskPassword          bool `help:"Ask for the HSM admin password even if CLOUDHSM_PIN is set."`
	hsmadmin.LoginFlags
	cli.S3Flag
	target.RootKeyFlags

	next followUp
}

// Needs implements target.Command.
func (c *RestoreKeys) Needs() target.Needs {
	return target.Needs{OpensData: true, ChangesData: true, Destructive: c.Force}
}

// Run prints a line for each key. The exit status is 1 if a key remains lost.
func (c *RestoreKeys) Run(ctx context.Context, parsed *kong.Context, env target.Env) error {
	c.next = newFollowUp(parsed)

	if c.Missing {
		return c.returnMissing(ctx, env)
	}
	if c.File != "" {
		return c.fromFile(ctx, env)
	}
	i, err := c.Open(ctx, env)
	if err != nil {
		return err
	}
	login, err := c.logInToCluster(ctx, env, i)
	if errors.Is(err, hsmadmin.ErrNoPassword) {
		return cli.Hinted(err, hsmadmin.AdminPasswordHint)
	}
	if err != nil {
		return err
	}
	defer login.Password.Wipe()
	in := operator.RestoreKeysInput{
		ClusterId: &c.Cluster, KeyIds: c.Key, Labels: c.Label, DryRun: &c.DryRun, AllowDuplicateLabels: &c.AllowDuplicateLabels,
		Username: &login.User, Password: aws.String(string(login.Password.Expose())),
		KeepLastAttempt: &login.KeepLastAttempt,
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

// logInToCluster returns the login for --cluster. Its lookups only improve the prompt, so the
// caller needs no permission for them.
func (c *RestoreKeys) logInToCluster(ctx context.Context, env target.Env, i *target.Connection) (hsmadmin.Login, error) {
	if given, err := c.givenLogin(env); err != nil || !given.Password.Empty() {
		return given, err
	}

	var users operator.ListHsmUsersOutput
	_ = i.Call(ctx, "ListHsmUsers", &operator.ListHsmUsersInput{ClusterId: &c.Cluster}, &users)
	anchor, _ := target.KeyStoreAnchor(ctx, i.Config, c.Cluster)

	return c.askLogin(ctx, env, i, operator.HsmLogin{TrustAnchor: anchor, Admin: users.Admin()})
}

func (c *RestoreKeys) givenLogin(env target.Env) (hsmadmin.Login, error) {
	if c.AskPassword {
		env = env.With(hsmadmin.PinVariable, "")
	}
	return c.GivenLogin(env.Env)
}

// askLogin asks for the password of an HSM admin, as `key-store exec` does.
func (c *RestoreKeys) askLogin(
	ctx context.Context, env target.Env, i *target.Connection, needed operator.HsmLogin,
) (hsmadmin.Login, error) {
	given, err := c.givenLogin(env)
	if err != nil {
		return given, err
	}

	access := hsmadmin.Access{Dialog: env.Dialog(), Given: given, Default: hsmadmin.StoredAdminIn(i.Dir)}
	return access.AskLogin(ctx, needed.Admin, needed.TrustAnchor)
}
