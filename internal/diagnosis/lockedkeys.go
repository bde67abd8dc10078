package diagnosis

import (
	"fmt"
	"slices"

	"keyward/internal/base/arn"
)

// ManualLockedKey is the section of the manual about keys that nobody can manage.
const ManualLockedKey = "docs/operations/restore-keys.md#unlock-a-key-that-nobody-can-manage"

// LockedKeyList is the output of the operation ListLockedKeys.
type LockedKeyList struct {
	Keys       []LockedKey
	Truncated  bool // more keys are locked
	Incomplete bool // the search ended at its time limit
}

// LockedKey is a KMS key whose policy no principal can change.
type LockedKey struct {
	KeyArn string
	Alias  string // one of its aliases, if the caller may list them
	// DeletedPrincipals are the ARNs in the policy whose user or role was deleted. It may have been
	// created again since. They are omitted unless the caller may read the audit log.
	DeletedPrincipals []string
}

// LockedKeyAdvice is an entry of Report.LockedKeys.
type LockedKeyAdvice struct {
	Key    string `json:"key"` // its ARN
	Text   string `json:"text"`
	Repair []Step `json:"repair"`
	Manual string `json:"manual"`
}

const lockedKeyID = "calls-locked-key"

// PrincipalChanges take away the access that key policies and grants give to a name.
var PrincipalChanges = []string{"DeleteUser", "CreateUser", "DeleteRole", "CreateRole"}

// notInherited explains why recreating a principal does not restore its access.
const notInherited = "A new user or role with the same name does not inherit access from key policies or grants."

func (k *LockedKey) sentence(name string) string {
	text := fmt.Sprintf("Nobody can manage %s, because no user or role can change its key policy.",
		arn.KeyWithAlias(name, k.Alias))
	if len(k.DeletedPrincipals) == 0 {
		return text
	}

	var deleted []string
	for _, principal := range k.DeletedPrincipals {
		deleted = append(deleted, caller(principal))
	}
	return fmt.Sprintf("%s The policy names the deleted %s. %s", text, list(deleted), notInherited)
}

func (k *LockedKey) repair() Step {
	step := sealStep("Let the key's account change the key policy again. The command prints the next step.",
		"key", "reset-policy", k.KeyArn)
	step.Cost = "It requires a seal and the installation-wide permission keyward:ResetKeyPolicy."
	return step
}

// lockedKeysInUse finds locked keys whose clients fail.
func lockedKeysInUse(c *chain) (all []found) {
	for k, streaks := range c.withCause(keyLocked) {
		lock := Evidence{Source: "keyward:ListLockedKeys", Text: "no principal is allowed kms:PutKeyPolicy"}

		all = append(all, found{
			key:      k,
			sentence: k.Lock.sentence(keyID(k.ARN)),
			evidence: []Evidence{streaks[0].evidence(), lock},
			needs:    needs{steps: []Step{k.Lock.repair()}},
		})
	}
	return all
}

// needsPolicy reports whether a streak without a known cause can follow from an unfinished reset.
func (k *FailingKey) needsPolicy(s *streak) bool {
	if s.Denied() {
		return slices.Contains([]cause{ownFault, accessNotRestored, maybeNotRestored}, s.cause)
	}
	return s.cause == unexplained && s.saysWithdrawn(k.ARN)
}

// unfinishedResets finds clients that fail between the two steps that unlock a key.
func unfinishedResets(c *chain) (all []found) {
	for k, streaks := range c.withCause(resetUnfinished) {
		all = append(all, found{
			key:      k,
			sentence: fmt.Sprintf("The policy of %s was reset, but nobody has granted access since.", k.Name),
			evidence: []Evidence{streaks[0].evidence()},
			needs:    needs{steps: []Step{finishReset(k.ARN)}},
		})
	}
	return all
}

func finishReset(keyARN string) Step {
	return sealStep("Repeat the reset. It changes nothing, and prints the command that restores access.",
		"key", "reset-policy", keyARN)
}

// lockedSubjectLink returns the link of a key for which Facts.LockedSubject is set.
func (f *Facts) lockedSubjectLink() *Link {
	return &Link{
		Name: LinkKey, State: StateUnknown, Label: LabelUnchecked,
		Text: keyID(f.LockedSubject) + " was not tested, because you may not describe it",
	}
}

// isLockedOut reports whether a streak that would have another cause can end only with a new key policy.
func (k *FailingKey) isLockedOut(s *streak, otherwise cause) bool {
	switch {
	case k.Lock == nil || otherwise == ended || otherwise == guarded || otherwise == newlyGuarded:
		return false
	case s.Denied():
		return slices.Contains(k.Lock.DeletedPrincipals, s.Principal)
	default: // if the key can be described, callsRefused has better advice
		return s.saysWithdrawn(k.ARN) && otherwise == unexplained
	}
}

// AddLockedKeys adds a recommendation for each locked key that has no finding. They do not affect
// the status.
func (r *Report) AddLockedKeys(search Fact[LockedKeyList]) {
	const check = "keys that nobody can manage"

	switch {
	case search.Missing != nil:
		r.Unchecked = append(r.Unchecked, Skipped(LinkKeys, check, search.Missing.Why))
	case search.Value.Incomplete:
		r.Unchecked = append(r.Unchecked, Skipped(LinkKeys, check,
			"the search reached its time limit; examine single keys with --key"))
	case search.Value.Truncated:
		r.Unchecked = append(r.Unchecked, Skipped(LinkKeys, "further "+check,
			"the doctor lists them after you have unlocked these"))
	}

	for _, k := range search.Value.Keys {
		if !r.reportsLock(k.KeyArn) {
			r.LockedKeys = append(r.LockedKeys, LockedKeyAdvice{
				Key: k.KeyArn, Text: k.sentence(k.KeyArn), Repair: []Step{k.repair()}, Manual: ManualLockedKey,
			})
		}
	}
}

func (r *Report) reportsLock(key string) bool {
	scope := arn.Scope{Account: r.Account, Region: r.Region}

	return slices.ContainsFunc(r.Parts(), func(part KeyStore) bool {
		return slices.ContainsFunc(part.Findings, func(f Finding) bool {
			return f.Id == lockedKeyID && scope.Key(f.KeyId) == key
		})
	})
}
