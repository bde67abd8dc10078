package command

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"golang.org/x/term"

	"keyward/internal/base/arn"
	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/base/usertext"
	"keyward/internal/command/cloudhsmcli"
	"keyward/internal/operator"
)

// restoreKeys is `keyward admin restore-keys`.
type restoreKeys struct {
	Cluster      string   `help:"The cluster that lacks the keys." required:"" placeholder:"CLUSTER-ID"`
	Key          []string `help:"Restore only the material of this KMS key. Can be repeated." absent:"all KMS keys that lack their material" placeholder:"KEY-ID"`
	Label        []string `help:"Restore only the keys with this label, of any user. Can be repeated." sep:"none" placeholder:"LABEL"`
	Backup       string   `help:"Use only this backup. Without --key and --label, also restore all its keys of other users than kmsuser." absent:"the newest one with the key" placeholder:"BACKUP-ID"`
	PasswordFile string   `help:"The file with the password of the HSMs' user admin." absent:"the admin in CLOUDHSM_PIN, or ask" placeholder:"FILE"`
	DryRun       bool     `help:"List the keys, and change nothing."`
	installationFlags
}

// Run prints a line for each key. The exit status is 1 if a key remains lost.
func (c *restoreKeys) Run(ctx context.Context, env Env) error {
	i, err := c.open(ctx, env)
	if err != nil {
		return err
	}
	user, password, err := c.login(env)
	if err != nil {
		return err
	}
	defer password.Wipe()
	in := operator.RestoreKeysInput{
		ClusterId: &c.Cluster, KeyIds: c.Key, Labels: c.Label, DryRun: &c.DryRun, Username: &user, Password: aws.String(string(password.Expose())),
	}
	if c.Backup != "" {
		in.BackupId = &c.Backup
	}
	for keys, lost := 0, 0; ; {
		var out operator.RestoreKeysOutput
		if err := i.call(ctx, "restoring keys", "RestoreKeys", &in, &out); err != nil {
			return err
		}
		var text strings.Builder
		for _, k := range out.Keys {
			text.WriteString(c.describe(k) + "\n")
			if keys++; k.Problem != nil {
				lost++
			}
		}
		if in.NextToken = out.NextToken; in.NextToken == nil {
			c.conclude(&text, keys, out.Forks)
		}
		if _, err := fmt.Fprint(env.Stdout, text.String()); err != nil {
			return err
		}
		switch {
		case in.NextToken != nil:
		case lost > 0:
			return hinted{fmt.Errorf("%d of %d keys cannot be restored", lost, keys), "to see the backups and what they lack: keyward admin copies"}
		default:
			return nil
		}
	}
}

func (c *restoreKeys) describe(k operator.RestoredKey) string {
	name := "the material of KMS key " + arn.KeyWithAlias(aws.ToString(k.KeyId), terminal.Visible(aws.ToString(k.Alias)))
	switch {
	case k.KeyId != nil:
	case k.Owner != nil:
		name = fmt.Sprintf("%s %q of %s", aws.ToString(k.Class), aws.ToString(k.Label), terminal.Visible(*k.Owner))
	default:
		name = fmt.Sprintf("key %q", aws.ToString(k.Label))
	}
	switch {
	case k.Problem != nil:
		return fmt.Sprintf("cannot restore %s: %s", name, terminal.Visible(*k.Problem))
	case c.DryRun:
		return fmt.Sprintf("would restore %s from %s", name, aws.ToString(k.BackupId))
	default:
		return fmt.Sprintf("restored %s from %s", name, aws.ToString(k.BackupId))
	}
}

func (c *restoreKeys) conclude(text *strings.Builder, keys int, forks []string) {
	switch {
	case keys > 0:
	case len(c.Key)+len(c.Label) > 0 || c.Backup != "":
		text.WriteString("The cluster has all these keys.\n")
	default:
		text.WriteString("No KMS key lacks its material. For other keys, add --label LABEL or --backup BACKUP-ID.\n")
	}
	for _, fork := range forks {
		command := []string{"keyward", "admin", "restore-keys", "--cluster", c.Cluster, "--backup", fork}
		if c.PasswordFile != "" {
			command = append(command, "--password-file", c.PasswordFile)
		}
		if c.Data != "" {
			command = append(command, "--data", c.Data)
		}
		fmt.Fprintf(text, "The fork %s has keys of programs that the cluster lacks. To restore them:\n%s\n", fork, terminal.Command(command...))
	}
}

// login returns the name and password of an admin of the HSMs. It does not try a crypto user's CLOUDHSM_PIN.
func (c *restoreKeys) login(env Env) (user string, password secret.Bytes, err error) {
	var typed []byte
	in, ok := env.Stdin.(*os.File)
	switch {
	case c.PasswordFile != "":
		typed, err = os.ReadFile(c.PasswordFile)
	case env.Getenv(pinVariable) != "" && strings.TrimSpace(env.Getenv(roleVariable)) != "crypto-user":
		return cloudhsmcli.ReadPin(env.Getenv)
	case ok && isTerminal(in):
		fmt.Fprint(env.Stderr, "Password of the HSMs' user admin: ")
		typed, err = term.ReadPassword(int(in.Fd()))
		fmt.Fprintln(env.Stderr)
	}
	if err != nil {
		return "", password, fmt.Errorf("reading the password of the HSMs' admin: %w", err)
	}
	if password = secret.New(usertext.Secret(typed)); password.Empty() {
		err = hinted{errors.New("the password of the HSMs' admin is missing"), "add --password-file FILE, or: export " + roleVariable + "=admin " + pinVariable + "=admin:PASSWORD"}
	}
	return "admin", password, err
}
