package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"keyward/internal/base/terminal"
)

// DeletedKey is a KMS key that clients still call, or that the operator asked about. Both
// DescribeKey and the audit log confirm its deletion.
type DeletedKey struct {
	ARN       string
	Deleted   time.Time
	Created   time.Time // zero if the audit log no longer contains the event
	Scheduled *Event    // the last ScheduleKeyDeletion, or nil
	Calls     []Event   // that failed in the FailureWindow, newest first
	Files     Fact[[]BackupFile]

	// Users are the principals that are known to have been allowed to use the key.
	Users []string
	// AllUsers is set if Users is based on the events of the key's whole lifetime.
	AllUsers bool
}

// judge returns the cause of a principal's failed calls. KMS cannot authorize a call to a deleted
// key, so its error is the same for a client of the key and for a caller without permissions.
func (k *DeletedKey) judge(principal string) cause {
	switch {
	case slices.Contains(k.Users, principal):
		return keyState
	case k.AllUsers:
		return neverUsed
	default:
		return unknownUse
	}
}

// worstCall returns the most serious cause among Calls, with its newest call. A key without calls is
// the subject of the diagnosis, and counts as needed.
func (k *DeletedKey) worstCall() (cause, *Event) {
	for _, wanted := range []cause{keyState, unknownUse, neverUsed} {
		for _, call := range k.Calls {
			if k.judge(call.Principal) == wanted {
				return wanted, &call
			}
		}
	}
	return keyState, nil
}

// BackupFile is the installation's record of a file that `keyward admin backup` wrote.
type BackupFile struct {
	Place   string // the file or its directory
	Begun   time.Time
	Removed bool
}

func (k *DeletedKey) summarize(now time.Time) []FailedCalls {
	failing := &FailingKey{Key: Key{Name: keyID(k.ARN)}, ARN: k.ARN, Uses: k.Calls}

	streaks := failing.streaks(now)
	for _, s := range streaks {
		s.cause = k.judge(s.Principal)
	}
	return failing.summarize(streaks)
}

// CallsDeletedKey reports whether a failed call is explained by one of the DeletedKeys.
func (f *Facts) CallsDeletedKey(call Event) bool {
	return slices.ContainsFunc(f.DeletedKeys, func(k DeletedKey) bool { return slices.Contains(k.Calls, call) })
}

// withoutDeletedKeyCalls keeps the calls of deleted keys from being reported twice.
func (f *Facts) withoutDeletedKeyCalls(k FailingKey) *FailingKey {
	k.Uses = slices.DeleteFunc(slices.Clone(k.Uses), f.CallsDeletedKey)
	return &k
}

func deletedKeysInUse(c *chain) []found { return c.deletedKeys(keyState) }

func deletedKeysPossiblyInUse(c *chain) []found { return c.deletedKeys(unknownUse) }

// deletedKeys reports who deleted each key, and whether a backup can recover it.
func (c *chain) deletedKeys(wanted cause) (all []found) {
	if !c.storeless() {
		return nil
	}

	for _, k := range c.DeletedKeys {
		worst, call := k.worstCall()
		if worst != wanted {
			continue
		}

		f := found{sentence: fmt.Sprintf("KMS key %s was deleted on %s.", keyID(k.ARN), date(k.Deleted))}
		if call != nil {
			f.sentence += " Clients are still trying to use it."
			f.evidence = append(f.evidence, (&streak{Event: *call}).evidence())
		}

		author := "The audit log does not show who scheduled the key's deletion."
		if k.Scheduled != nil {
			author = k.Scheduled.did("scheduled the key's deletion") + "."
		}
		f.evidence = append(f.evidence, Evidence{Source: "cloudtrail:LookupEvents", Text: author})

		intended := Step{Purpose: author + " If that was intended, stop the clients or configure them with another key."}
		f.needs.steps = append([]Step{intended}, k.recovery()...)
		all = append(all, f)
	}
	return all
}

// ReturnKeysCommand returns the words of the command that adds a backup's keys to a running installation.
func ReturnKeysCommand(file string, flags ...string) []string {
	return append([]string{"keyward", "admin", "restore-keys", "--file", file, "--missing"}, flags...)
}

// recovery returns the steps that bring the key back, if that is possible.
func (k *DeletedKey) recovery() []Step {
	if !k.Files.Known() && k.Files.Missing == nil { // AWS
		return []Step{{Purpose: "A deleted KMS key cannot be restored, not even from a cluster backup. " +
			"Only a related multi-Region key can still decrypt its ciphertexts."}}
	}

	text := "keyward has no record of a backup file that was created while the key existed. Data encrypted with the " +
		"key is unrecoverable unless you have a backup file, a database backup or a related multi-Region key."
	if file := k.newestFile(); file != nil {
		text = fmt.Sprintf("The backup file of %s (%s) predates the deletion and may contain the key.",
			date(file.Begun), file.Place)
	} else if k.Files.Missing != nil {
		text = "Only a backup from before the deletion can recover the key. " +
			"Backup files were not checked: " + strings.TrimSuffix(k.Files.Missing.Why, ".") + "."
	}

	return []Step{sealStep(text+" Search for remaining copies of the key.", "locate-key", k.ARN), {
		Purpose: "Bring the key back from a backup file that contains it. Replace FILE with that file's path.",
		Cost:    "The key returns disabled, with its former policy and grants. Other keys are not affected.",
		Command: terminal.Command(ReturnKeysCommand("FILE", "--key", k.ARN)...),
	}}
}

// newestFile returns the newest backup file from the key's lifetime, or nil.
func (k *DeletedKey) newestFile() (newest *BackupFile) {
	created := k.Created.Truncate(time.Second) // the precision of Begun

	for _, file := range k.Files.Value {
		suitable := !file.Removed && !file.Begun.Before(created) && file.Begun.Before(k.Deleted)
		if suitable && (newest == nil || file.Begun.After(newest.Begun)) {
			newest = &file
		}
	}
	return newest
}
