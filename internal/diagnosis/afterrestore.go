package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"keyward/internal/base/terminal"
)

// A restore also undoes IAM changes and grants, and removes the events that show who had access.
// This file decides which denials may follow from that.

// RestoreWindow is how long after a restore, or a key's return, the doctor suspects it.
const RestoreWindow = 7 * 24 * time.Hour

// ManualAccessAfterRestore is the section of the manual about the access that a restore undoes.
const ManualAccessAfterRestore = manualLostKeys + "#give-applications-their-access-again"

const accessNotRestoredID = "calls-access-not-restored"

// Restore is the restore that created an installation. The operation GetActivity returns it.
type Restore struct {
	Time, BackupTime time.Time
}

// KeyReturn is the return of a key, or of key material, that a restore had left behind.
type KeyReturn struct {
	Time time.Time
	// Waiting are the principals whose calls failed while the key was missing.
	Waiting []string
}

// ReturnChanges are the names of the events that ReturnIn needs.
var ReturnChanges = []string{"RestoreKey", "DeleteKey", "DeleteImportedKeyMaterial"}

// ReturnIn returns a key's return in the RestoreWindow, or nil. changes are the key's, newest first.
// The return of a deleted key does not count, because its clients have kept their permissions.
func ReturnIn(changes []Event, now time.Time) *KeyReturn {
	var found *KeyReturn

	for _, e := range changes {
		switch {
		case !slices.Contains(ReturnChanges, e.Name):
		case e.Name != "RestoreKey":
			return nil
		case now.Sub(e.Time) < RestoreWindow:
			found = &KeyReturn{Time: e.Time}
		}
	}
	return found
}

// judgeAfterRestore returns the cause of a denial whose caller is not known to have had access.
func (k *FailingKey) judgeAfterRestore(s *streak) cause {
	now := k.rights(s.Principal, s.Name).Now

	switch {
	case k.Return == nil && !k.Restored, k.ARN == "", s.DeniedOnPurpose():
		return ownFault
	case now.Known() && now.Value.Allowed:
		return ended
	case k.Return != nil && (slices.Contains(k.Return.Waiting, s.Principal) || !k.isInUse()):
		return accessNotRestored
	default:
		return maybeNotRestored
	}
}

// DeniedOnPurpose reports whether a Deny statement or a guardrail has denied the call. Its caller
// is therefore not just missing an Allow that a restore has removed.
func (e *Event) DeniedOnPurpose() bool {
	return strings.Contains(e.ErrorMessage, "explicit deny") || byGuardrail.MatchString(e.ErrorMessage)
}

// isInUse reports whether any call with the key is known to have succeeded.
func (k *FailingKey) isInUse() bool {
	return slices.ContainsFunc(k.Uses, func(e Event) bool { return e.ErrorCode == "" }) ||
		slices.ContainsFunc(k.Counts, func(n Count) bool { return n.Count > 0 })
}

const notRestored = "Accounts, users, roles, access keys, IAM policies and grants that are newer than " +
	"the restored backup were not restored."

// accessStillMissing finds clients that are denied a key which has returned from a backup.
func accessStillMissing(c *chain) (all []found) {
	for k, streaks := range c.withCause(accessNotRestored) {
		operations := make(map[string][]string) // by principal
		var newest []*streak
		for _, s := range streaks {
			if operations[s.Principal] == nil {
				newest = append(newest, s)
			}
			operations[s.Principal] = union(operations[s.Principal], []string{s.Name})
		}

		for _, s := range newest {
			denied := operations[s.Principal]
			all = append(all, found{
				key: k,
				sentence: fmt.Sprintf("%s returned from a backup on %s, but %s is still denied %s. %s",
					k.Name, date(k.Return.Time), caller(s.Principal), list(denied), notRestored),
				evidence: []Evidence{s.evidence()},
				needs:    needs{steps: []Step{compareAccessStep(k.ARN), grantStep(k.ARN, s.Principal, denied)}},
			})
		}
	}
	return all
}

func compareAccessStep(keyARN string) Step {
	return sealStep("List the access that a newer backup has and the installation lacks. This changes nothing.",
		"restore-keys", "--missing", "--key", keyARN, "--dry-run")
}

// grantStep has no calls, so that --fix cannot give a key to a caller that never had it.
func grantStep(keyARN, principal string, operations []string) Step {
	step := Step{Purpose: fmt.Sprintf("Ask the key's owner whether %s should have access. "+
		"If not, stop that client. If so, apply its IAM configuration again.", caller(principal))}
	if slices.Contains(operations, "ReEncrypt") { // its event does not show which key needs which action
		return step
	}

	step.Purpose += " Until then, this grant gives it access, with any encryption context:"
	step.Command = terminal.Command(slices.Concat([]string{
		"aws", "kms", "create-grant", "--key-id", keyARN, "--name", "after-restore",
		"--grantee-principal", principal, "--operations",
	}, operations)...)
	return step
}

// RestoreAdvice is a warning about clients that may have lost their access in a restore.
type RestoreAdvice struct {
	// UnusedKeys are the ARNs of keys that have returned from a backup, and have not been used since.
	UnusedKeys []string `json:"unusedKeys,omitempty"`
	Denials    []Denial `json:"denials,omitempty"`
	Text       string   `json:"text"`
	Repair     []Step   `json:"repair"`
	Manual     string   `json:"manual"`
}

// Denial names a caller, and the key or role that it was denied, by their ARNs.
type Denial struct {
	Principal string `json:"principal"`
	Resource  string `json:"resource"`
}

// restoreAdvice returns nil if there is nothing to warn of. Nothing proves that these clients ever
// had access, so it is not a finding.
func (f *Facts) restoreAdvice() *RestoreAdvice {
	advice := &RestoreAdvice{Manual: ManualAccessAfterRestore}
	unused := slices.Clone(f.UnusedReturns)
	var keys []string

	for _, k := range f.Failing {
		for _, s := range f.withoutDeletedKeyCalls(k).judged(f.Now, false) {
			switch s.cause {
			case maybeNotRestored:
				advice.Denials = union(advice.Denials, []Denial{{s.Principal, k.ARN}})
				keys = append(keys, k.ARN)
			case accessNotRestored, keyState: // these have a finding
				unused = slices.DeleteFunc(unused, func(key string) bool { return key == k.ARN })
			}
		}
	}
	advice.Denials = union(advice.Denials, f.DeniedRoles)
	advice.UnusedKeys = unused
	if len(advice.Denials)+len(unused) == 0 {
		return nil
	}

	advice.Text = advice.sentences()
	if keys = append(keys, unused...); len(keys) > 0 {
		advice.Repair = []Step{compareAccessStep(keys[0])}
	}
	advice.Repair = append(advice.Repair, Step{Purpose: "If an application cannot decrypt its data, make sure " +
		"that its key is enabled, apply its IAM configuration again, and replace any access key that is missing."})
	return advice
}

func (a *RestoreAdvice) sentences() (text string) {
	if len(a.Denials) > 0 {
		var denied []string
		for _, d := range a.Denials {
			denied = append(denied, caller(d.Principal)+" on "+caller(d.Resource))
		}
		text += "The restore may have caused these denials: " + list(denied) + ". "
	}

	if len(a.UnusedKeys) > 0 {
		var ids []string
		for _, key := range a.UnusedKeys {
			ids = append(ids, keyID(key))
		}
		text += "No client has used " + list(ids) + " since the return from a backup. " +
			"Requests with a missing access key are not logged. "
	}
	return text + notRestored
}

// unseenAccessKeys is for Report.Unchecked.
func (f *Facts) unseenAccessKeys() []Unknown {
	if f.Restore == nil {
		return nil
	}
	return []Unknown{Skipped(LinkCalls,
		"whether clients use accounts or access keys that are newer than the restored backup from "+date(f.Restore.BackupTime),
		"their requests are rejected, and are not logged")}
}
