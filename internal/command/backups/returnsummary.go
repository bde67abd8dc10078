package backups

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/backup"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/life"
)

// Limits on the keys that a summary names.
const (
	maxOlder    = 5
	maxNameable = 20
)

const unsearchedHint = "the backups that were not searched may have it; " +
	"if they have a passphrase, repeat the command with --passphrase-file FILE"

// conclude prints what stays in the backup, and the next steps. It fails unless all keys work.
func (r *returnReport) conclude(ctx context.Context) error {
	var changed, failed int
	older := slices.Clone(r.job.Older)

	for _, c := range r.job.Candidates {
		if c.Outcome.Problem != "" {
			failed++
		} else if c.Outcome.Changes() {
			changed++
		}

		switch c.Outcome.Skipped {
		case life.SkippedAsOlder:
			older = append(older, c.Key.ARN())
		case life.SkippedAsDeleted:
			r.say(0, "%s: skipped, because the key or its key material was deleted here. To return it:", c.Key.ARN())
			r.say(1, "%s", r.command.returnKeys(r.command.next.file, []string{c.Key.ARN()}))
		}
	}
	r.printOlder(older)

	if r.job.StillDisabled > 0 {
		r.say(0, "Already here, and still disabled: %s.", backup.NumberOfKeys(r.job.StillDisabled))
	}

	r.printTotal(changed, failed)
	r.printMissingAccounts()
	r.printRemedies()
	if !r.command.DryRun {
		r.printRevocations()
		r.printDisabled()
	}
	r.printLostAccess(ctx)
	return r.failure(failed)
}

func (r *returnReport) printOlder(arns []string) {
	if len(arns) == 0 {
		return
	}

	r.say(0, "Skipped %s whose missing parts are older than the restored backup. To return one, add --key:",
		backup.NumberOfKeys(len(arns)))
	for n, arn := range arns {
		if n == maxOlder && !r.command.DryRun {
			r.say(1, "… (--dry-run lists all)")
			return
		}
		r.say(1, "%s", arn)
	}
}

func (r *returnReport) printTotal(changed, failed int) {
	fully := ""
	if failed > 0 {
		fully = " completely"
	}

	switch {
	case r.job.NeedsKeys != nil && changed > 0:
		r.say(0, "Nothing was changed. keyward %v.", r.job.NeedsKeys)
		r.say(0, "Remove any key that was deleted on purpose from this command, and then run it:")
		r.say(1, "%s", r.command.returnKeys(r.command.next.file, r.nameable()))
	case r.command.DryRun:
		r.say(0, "Nothing was changed. Without --dry-run, %s would be restored%s.", backup.NumberOfKeys(changed), fully)
	case changed > 0:
		r.say(0, "Restored %s%s, and tested the key material.", backup.NumberOfKeys(changed), fully)
	case failed+len(r.job.NotFound) == 0:
		r.say(0, "Nothing was changed.")
	}
}

// nameable returns the keys that the plan would change, or a placeholder if there are too many.
func (r *returnReport) nameable() (arns []string) {
	for _, c := range r.job.Candidates {
		if c.Outcome.Changes() {
			arns = append(arns, c.Key.ARN())
		}
	}

	if len(arns) > maxNameable {
		return []string{"KEY,KEY"}
	}
	return arns
}

// printRemedies prints a command for each key whose problem has one. Each command names only its
// key, because --default-policy would also discard the permissions of all others.
func (r *returnReport) printRemedies() {
	for _, c := range r.job.Candidates {
		key := []string{c.Key.ARN()}

		switch {
		case c.Outcome.Locked, c.Unverified && c.Outcome.Problem != "" && !r.command.DefaultPolicy:
			r.say(0, "To return %s with the default policy and no grants:", c.Key.ID)
			r.say(1, "%s", r.command.returnKeys(r.command.next.file, key, "--default-policy"))
		case c.Outcome.Incomplete && r.job.Unsearched > 0:
			r.say(0, "The rest of %s was not found: %s.", c.Key.ID, unsearchedHint)
		case c.Outcome.Incomplete && r.searched:
			r.say(0, "No backup in %s has the rest of %s. If you have others, specify them with --file.", r.place, c.Key.ID)
		case c.Outcome.Incomplete:
			r.say(0, "To search the other backups for the rest of %s:", c.Key.ID)
			r.say(1, "%s", r.command.returnKeys(r.otherBackups(), key))
		}
	}
}

// otherBackups returns the value of --file for a search after a single file, or "" for the destination.
func (r *returnReport) otherBackups() string {
	switch file := r.command.next.file; {
	case backup.IsDirectory(file):
		return file
	case r.job.Destination == "" && file != "":
		return backup.DestinationOf(file)
	default:
		return ""
	}
}

// printRevocations prints the commands that repeat the revocations which the backups lacked.
func (r *returnReport) printRevocations() {
	for _, c := range r.job.Candidates {
		revoked := c.RevokedGrants()
		if len(revoked) > 0 {
			r.say(0, "WARNING: grants that were revoked after the backup have returned. To revoke them again:")
		}
		for _, id := range revoked {
			r.say(1, "%s", r.kmsCommand("revoke-grant", c.Key, "--grant-id", id))
		}
	}
}

// formerUse is what a returned key was doing before it was lost.
type formerUse int

const (
	beingDeleted formerUse = iota
	outOfUse
	inUse
	alreadyHere // it was named, and the command has found nothing to add
)

var formerUseHeadings = []string{
	beingDeleted: "These keys were being deleted. Enable one only if that was a mistake:",
	outOfUse:     "These keys were already out of use. Find out why before you enable one:",
	inUse:        "These keys were in use. Check who can use each, and then enable it:",
	alreadyHere:  "These keys were already here, and are disabled. If one has just returned, check and enable it:",
}

// formerUseOf also asks the audit log, because the backup may precede the deletion.
func formerUseOf(c *backup.Candidate) formerUse {
	switch state := c.Key.State; {
	case c.Outcome.Later.Deleted != nil,
		state == types.KeyStatePendingDeletion, state == types.KeyStatePendingReplicaDeletion:
		return beingDeleted
	case state == types.KeyStateDisabled, state == types.KeyStatePendingImport:
		return outOfUse
	default:
		return inUse
	}
}

// printDisabled lists the keys that wait for the operator. One that was out of use gets a command
// only if the operator has named it.
func (r *returnReport) printDisabled() {
	groups := make([][]*keys.Key, len(formerUseHeadings))

	for _, c := range r.job.Candidates {
		result := &c.Outcome
		wasUnusable := result.Added || c.Key.Imported() // other existing keys were disabled on purpose
		works := result.Problem == "" || result.Incomplete

		switch {
		case !works || result.State != types.KeyStateDisabled:
		case result.Changes() && wasUnusable:
			use := formerUseOf(c)
			groups[use] = append(groups[use], c.Key)
		case len(r.job.Names) > 0: // an interrupted run may have returned it
			groups[alreadyHere] = append(groups[alreadyHere], c.Key)
		}
	}

	for use, group := range groups {
		if len(group) > 0 {
			r.say(0, "%s", formerUseHeadings[use])
		}

		for _, k := range group {
			if formerUse(use) == inUse || len(r.job.Names) > 0 {
				r.say(1, "%s", r.kmsCommand("enable-key", k))
			} else {
				r.say(1, "%s", k.ARN())
			}
		}
	}
}

func (r *returnReport) kmsCommand(name string, k *keys.Key, flags ...string) string {
	words := append([]string{"aws", "kms", name, "--region", k.Scope.Region, "--key-id", k.ARN()}, flags...)
	return r.sessions.Wrap(k.Scope, terminal.Command(words...))
}

func (r *returnReport) failure(failed int) error {
	if missing := r.job.NotFound; len(missing) > 0 {
		problem := fmt.Errorf("found no key with the ID or ARN %s in %s",
			terminal.Visible(strings.Join(missing, ", ")), terminal.Visible(r.place))

		if r.job.Unsearched > 0 {
			return cli.Hinted(problem, unsearchedHint)
		}
		if r.searched {
			return cli.Hinted(problem, "check the ID, or specify other backups with --file; "+
				"to search earlier destinations and deleted files in a bucket: "+r.command.next.locateKey(missing[0]))
		}
		return cli.Hinted(problem, "to search the other backups: "+
			r.command.returnKeys(r.otherBackups(), missing))
	}

	if failed > 0 {
		return cli.Hinted(
			fmt.Errorf("%s cannot be restored completely", backup.NumberOfKeys(failed)),
			"correct each problem that is listed above, and repeat the command",
		)
	}
	return nil
}
