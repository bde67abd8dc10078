package hsmadmin

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/base/arn"
	"keyward/internal/base/terminal"
	"keyward/internal/command/target"
	"keyward/internal/operator"
)

// KeyRestoration restores keys from a cluster's backups. Its fields are the flags of
// `keyward admin restore-keys` that its messages depend on.
type KeyRestoration struct {
	Cluster, Backup    string
	Key, Label         []string
	DryRun             bool
	PasswordFile, Data string
}

// KeyTally counts the keys that a cluster lacked.
type KeyTally struct {
	Keys       int
	Lost       int // of keys: not restored
	Duplicates int // of lost: only because of their labels
}

// Restore calls RestoreKeys for all pages, and prints their keys.
func (c KeyRestoration) Restore(ctx context.Context, env target.Env, i *target.Connection, in operator.RestoreKeysInput) (t KeyTally, err error) {
	for {
		var out operator.RestoreKeysOutput
		if err := i.Perform(ctx, "restoring keys", "RestoreKeys", &in, &out); err != nil {
			return t, err
		}
		var text strings.Builder
		for _, k := range out.Keys {
			text.WriteString(c.describe(k) + "\n")
			if t.Keys++; k.Problem != nil {
				t.Lost++
			}
			if aws.ToBool(k.DuplicateLabel) {
				t.Duplicates++
			}
		}
		in.NextToken = out.NextToken
		if in.NextToken == nil {
			c.conclude(&text, t.Keys, out)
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

func (c KeyRestoration) describe(k operator.RestoredKey) string {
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

func (c KeyRestoration) conclude(text *strings.Builder, keys int, out operator.RestoreKeysOutput) {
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
