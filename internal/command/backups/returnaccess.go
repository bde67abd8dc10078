package backups

import (
	"context"
	"slices"
	"strings"

	"keyward/internal/backup/rollback"
	"keyward/internal/base/terminal"
	"keyward/internal/diagnosis"
)

// maxLostAccess limits the lines about one account, except in a dry run.
const maxLostAccess = 20

// printMissingAccounts prints the commands that create the accounts which keys wait for.
func (r *returnReport) printMissingAccounts() {
	var accounts []string
	for _, c := range r.job.Candidates {
		if c.Outcome.NoAccount && !slices.Contains(accounts, c.Key.Scope.Account) {
			accounts = append(accounts, c.Key.Scope.Account)
		}
	}
	if len(accounts) > 0 {
		r.say(0, "Create the missing accounts, give each team its new access key, and repeat the command:")
	}

	for _, account := range accounts {
		words := []string{"keyward", "admin", "create-account", "--account", account}
		if r.target.KeepsFiles() { // nodes have no data directory for the default file
			words = append(words, "--env-file", account+".env")
		}
		r.say(1, "%s", r.target.SealCommand(terminal.Command(words...), r.command.next.data))
	}
}

// printLostAccess lists what the keys' clients may need besides the keys.
func (r *returnReport) printLostAccess(ctx context.Context) {
	all, err := r.job.LostAccess(ctx)
	if err != nil {
		r.say(0, "WARNING: users, roles and policies do not return, and were not compared with the backup: %v", err)
	}

	for _, lost := range all {
		r.say(0, "WARNING: the access in account %s differs from the backup of %s:", lost.Account, terminal.Minute(lost.Made))
		for n, d := range lost.Differences {
			if n == maxLostAccess && !r.command.DryRun {
				r.say(1, "… (--dry-run lists all)")
				break
			}
			r.say(1, "%s", describeLostAccess(d))
		}
	}

	if len(all) > 0 {
		r.say(0, "These do not return with the keys, and applications may need them to decrypt.")
		r.say(0, "Apply their IAM configuration again, and replace the missing access keys.")
		r.say(0, "See %s", diagnosis.ManualAccessAfterRestore)
	}
}

func describeLostAccess(d rollback.Difference) string {
	name := d.Original.String()
	if d.Restored == nil {
		return name + ": missing"
	}
	return name + ": different " + strings.Join(d.Parts(), ", ")
}
