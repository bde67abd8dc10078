package command

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/backup"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/terminal"
	"keyward/internal/installation"
	"keyward/internal/operator"
	"keyward/internal/server"
	"keyward/internal/storage/postgres"
)

// backupCommand is `keyward admin backup`.
type backupCommand struct {
	To             string `help:"The backup's file, or a directory. In a directory, the file's name contains the time." required:"" placeholder:"PATH"`
	Keep           int    `help:"Keep this many of the installation's backups in the directory, and delete older ones." absent:"keep all" placeholder:"NUMBER"`
	PassphraseFile string `help:"A file with a passphrase that also opens the backup. Required if the seal key is in the data directory." placeholder:"FILE"`
	Close          bool   `help:"Reject requests from the start of the backup until \"admin reopen\". Use it to move to another machine or database."`
	rootKeyFlags
}

// statusIncomplete is the exit status if keys may be missing in the backup. Service managers report it as a failure, and systemd by its name in
// sysexits.h: TEMPFAIL.
const statusIncomplete = 75

// Help implements kong.HelpProvider.
func (*backupCommand) Help() string {
	return "The file contains all keys. The exit status is 75 if it was written but may lack the newest keys of a cluster that has no healthy HSM."
}

// Validate is called by the parser.
func (c *backupCommand) Validate() error {
	if c.Keep < 0 {
		return errors.New("--keep needs the number of backups that stay")
	}
	return c.rootKeyFlags.Validate()
}

// Run prints the path of the backup.
func (c *backupCommand) Run(ctx context.Context, env Env) error {
	given := c.installationFlags
	if c.Database == "" {
		c.Data = c.dir(env) // the directory and the endpoint must belong to the same installation
	}
	i, err := c.open(ctx, env)
	if c.Database != "" && (errors.Is(err, fs.ErrNotExist) || err == nil && i.shell == nil) {
		return hinted{errors.New("the shell names no node of keyward serve"), callNode}
	}
	if err != nil {
		return err
	}
	key, err := i.config.Credentials.Retrieve(ctx)
	if err != nil {
		return err
	}
	path, clusters, err := backup.Write(ctx, backup.Request{
		Config: installation.Config{Data: c.Data, Database: c.Database, SealConfig: c.config(), Progress: commandProgress(env.Stderr).begin},
		To:     c.To, Keep: c.Keep, PassphraseFile: c.PassphraseFile, Close: c.Close, Release: "keyward " + Release,
		Call: func(ctx context.Context, operation string, in, out any) error {
			return i.call(ctx, "backing up", operation, in, out)
		},
		AccessKeyID: key.AccessKeyID,
	})
	if c.Close {
		err = c.afterClosing(ctx, *i.config.BaseEndpoint, err)
	}
	switch {
	case errors.Is(err, backup.ErrSealWithin):
		return hinted{err, "choose a passphrase, keep it elsewhere too, and name its file: " +
			terminal.Command("keyward", "admin", "backup", "--data", c.Data, "--to", c.To, "--passphrase-file") + " FILE"}
	case errors.Is(err, installation.ErrNotOwner):
		return hinted{err, given.asOwner(env)}
	case errors.Is(err, backup.ErrRunsElsewhere):
		return hinted{err, "name the folder of the running installation with --data DIR"}
	case errors.Is(err, backup.ErrOtherDatabase):
		return hinted{err, callNode}
	case errors.Is(err, postgres.ErrOtherRelease):
		return hinted{err, "repeat the command with the version that serves the installation; here is " + Release}
	case errors.Is(err, backup.ErrNoRoom):
		return hinted{err, otherDisk}
	case err != nil:
		return c.explain(env, "backing up", err)
	}
	if _, err := fmt.Fprintln(env.Stdout, path); err != nil {
		return err
	}
	status := error(nil)
	for _, b := range clusters {
		if !aws.ToBool(b.Complete) {
			_, _ = fmt.Fprintln(env.Stderr, incomplete(&b))
			status = exitStatus(statusIncomplete)
		}
	}
	if c.Close {
		_, _ = fmt.Fprintf(env.Stderr, "the installation is closed: restore this backup and use the new installation; to go back to this one: %s\n", c.reopen())
	}
	return status
}

const (
	// callNode follows errors about the installation that a backup of a database calls.
	callNode = "call a node that uses the database, with an access key of an operator: " +
		"export AWS_ENDPOINT_URL=https://… AWS_ACCESS_KEY_ID=… AWS_SECRET_ACCESS_KEY=…"
	otherDisk = "free some space, or name a folder on another disk with the variable TMPDIR"
)

// reopen returns the command that reopens the installation.
func (c *backupCommand) reopen() string {
	if c.Database != "" {
		return "keyward admin reopen --database URL --seal-key FILE"
	}
	return reopenFolder(c.Data)
}

// afterClosing returns the error of a backup with --close. failed is the backup's own error.
func (c *backupCommand) afterClosing(ctx context.Context, endpoint string, failed error) error {
	state := requestReady(context.WithoutCancel(ctx), endpoint)
	switch {
	case failed != nil && errors.Is(state, server.ErrClosed):
		return hinted{
			fmt.Errorf("%w\nthe installation is closed and serves no calls", failed),
			"repeat this command; to serve calls again instead: " + c.reopen(),
		}
	case failed == nil && state == nil:
		return errors.New("the installation was reopened during the backup: what has changed since then is not in the file")
	default:
		return failed
	}
}

// incomplete warns of a cluster that has no new backup.
func incomplete(b *operator.ClusterBackup) string {
	what := "no backup of it is in the file"
	if b.Created != nil {
		what = "keys that were created after " + b.Created.UTC().Format("2006-01-02 15:04 UTC") + " are not in the file"
	}
	return fmt.Sprintf("warning: no HSM of %s could make a backup, so %s; repeat this command when the cluster is ACTIVE", aws.ToString(b.ClusterId), what)
}

// restoreCommand is `keyward admin restore`.
type restoreCommand struct {
	File           string `arg:"" help:"The backup's file."`
	Data           string `help:"The data directory of the new installation." absent:"./keyward-data, or none with --database" variable:"KEYWARD_DATA" placeholder:"DIR"`
	Database       string `help:"Restore into this empty PostgreSQL database: for \"up\" with --data, for \"serve\" without it." placeholder:"URL"`
	PassphraseFile string `help:"A file with the passphrase of the backup." placeholder:"FILE"`
	Check          bool   `help:"Only check that the backup is complete: restore it to a temporary directory and open each key."`
	sealFlags
}

// Run prints how to start the installation.
func (c *restoreCommand) Run(ctx context.Context, env Env) error {
	given := installationFlags{c.Data}
	if c.Database == "" || c.Check {
		c.Data = given.dir(env)
	}
	from := backup.Restoration{
		File: c.File, Data: c.Data, Database: c.Database, PassphraseFile: c.PassphraseFile, SealConfig: c.config(),
		Progress: commandProgress(env.Stderr).begin,
	}
	if c.Check {
		return c.explain(given, env, checkBackup(ctx, env, from))
	}
	made, err := backup.Restore(ctx, from)
	if err != nil {
		return c.explain(given, env, err)
	}
	for _, s := range made.Unusable {
		_, _ = fmt.Fprintf(env.Stderr, "warning: the key store %s with %d KMS keys is disconnected, because its cluster needs new HSMs. Start nodes with --hsms DIR, then run\n"+
			"  aws cloudhsmv2 create-hsm --cluster-id %s --availability-zone ZONE # for two zones\n"+
			"  aws kms connect-custom-key-store --custom-key-store-id %s\n", terminal.Visible(s.StoreName), s.Keys, s.ClusterID, s.StoreID)
	}
	_, err = fmt.Fprintf(env.Stdout, "The installation is as it was on %s. Everything since then is undone: also access keys that were\n"+
		"deactivated and permissions that were removed are valid again. To start it:\n%s\n", made.Made.UTC().Format("2006-01-02 15:04 UTC"), c.start(env))
	return err
}

// start returns the command that starts the restored installation.
func (c *restoreCommand) start(env Env) string {
	start := []string{"keyward", "up", "--data", c.Data}
	if c.Data == "" {
		start = []string{"keyward", "serve"}
	}
	if c.SealKey != "" {
		start = append(start, "--seal-key", c.SealKey)
	}
	if c.SealPassphraseFile != "" {
		start = append(start, "--seal-passphrase-file", c.SealPassphraseFile)
	}
	if c.Seal != "" {
		start = append(start, "--seal", c.Seal)
	}
	if c.Data == "" {
		return terminal.Command(start...) + " --database URL" // which may contain a password
	}
	if env.Getenv("KEYWARD_DATABASE") != "" { // keyward up would use that database
		return "unset KEYWARD_DATABASE; " + terminal.Command(start...)
	}
	return terminal.Command(start...)
}

// explain adds what to do about an error.
func (c *restoreCommand) explain(given installationFlags, env Env, err error) error {
	missing, _ := errors.AsType[*fs.PathError](err)
	switch {
	case errors.Is(err, installation.ErrNotOwner):
		return hinted{err, given.asOwner(env)}
	case errors.Is(err, backup.ErrNotEmpty):
		return hinted{err, terminal.Command("keyward", "admin", "restore", c.File, "--data") + " DIR"}
	case errors.Is(err, postgres.ErrNotEmpty):
		return hinted{err, "choose an empty database; if an earlier restore into this one seemed to fail at its end, it was complete, and you can start keyward"}
	case errors.Is(err, installation.ErrNoSeal):
		return hinted{err, "name what will unlock the root key on all nodes; a missing key file is created: --seal-key FILE"}
	case errors.Is(err, backup.ErrNoRoom):
		return hinted{err, otherDisk}
	case errors.Is(err, rootkey.ErrWrongSeal), errors.Is(err, fs.ErrNotExist) && missing != nil && missing.Path != c.File:
		return hinted{err, "name what opens the backup: --passphrase-file FILE, or --seal-key FILE, --seal-passphrase-file FILE or --seal aws-kms:ARN of the installation that it was made of"}
	default:
		return err
	}
}
