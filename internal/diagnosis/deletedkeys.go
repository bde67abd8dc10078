package diagnosis

import (
	"fmt"
	"slices"
	"time"
)

// DeletedKey is a KMS key that clients still call, or that the operator asked about. Both
// DescribeKey and the audit log confirm its deletion, unless Deleted is zero. keyward has then
// confirmed that it issued a ciphertext of the key, and that no account has the key.
type DeletedKey struct {
	ARN       string
	Deleted   time.Time
	Created   time.Time // zero if the audit log no longer contains the event
	Scheduled *Event    // the last ScheduleKeyDeletion, or nil
	Calls     []Event   // that failed in the FailureWindow, newest first
	Files     Fact[[]BackupFile]

	// ReusedAlias is an alias in Calls that now belongs to another key, or "".
	ReusedAlias string

	// Users are the principals that are known to have been allowed to use the key.
	Users []string
	// AllUsers is set if Users is based on the events of the key's whole lifetime.
	AllUsers bool
}

// judge returns the cause of a principal's failed calls. KMS cannot authorize a call to a deleted
// key, so its error is the same for a client of the key and for a caller without permissions.
func (k *DeletedKey) judge(principal string) cause {
	switch {
	case k.Deleted.IsZero():
		return missingKey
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
	for _, wanted := range []cause{missingKey, keyState, unknownUse, neverUsed} {
		for _, call := range k.Calls {
			if k.judge(call.Principal) == wanted {
				return wanted, &call
			}
		}
	}
	return keyState, nil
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
		f.needs.steps = append([]Step{intended}, k.recovery(c.isForeign(k.ARN))...)
		all = append(all, f)
	}
	return all
}

// recovery returns the steps that bring the key back, if that is possible.
func (k *DeletedKey) recovery(isForeign bool) []Step {
	if !k.Files.exists() { // AWS
		return []Step{{Purpose: "A deleted KMS key cannot be restored, not even from a cluster backup. " +
			"Only a related multi-Region key can still decrypt its ciphertexts."}}
	}

	outlook, holder := backupOutlook(k.Files, k.Created, k.Deleted)
	bringBack := returnStep("Otherwise, bring the key back. "+outlook, k.ARN, k.Files.Value, holder)
	enable := enableStep(k.ARN)
	if isForeign { // the shell of the other steps is for the examined account
		enable = Step{Purpose: enable.Purpose + " The previous step prints the command."}
	}
	return append([]Step{bringBack, enable}, k.aliasSteps()...)
}

func (k *DeletedKey) aliasSteps() []Step {
	if k.ReusedAlias == "" {
		return nil
	}
	return []Step{passARNStep(k.ReusedAlias, k.ARN)}
}
