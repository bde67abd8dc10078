package diagnosis

import (
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/policy"
	"keyward/internal/services/keystore"
)

// This file decides which failures of clients' calls go on. clients.go reports them.

// FailureWindow is how long a failed use of a key counts as a current problem.
const FailureWindow = 10 * time.Minute

// FailingKey is a KMS key with which a cryptographic call may have failed in the FailureWindow. Its Metadata is zero if it is unknown.
type FailingKey struct {
	Key
	ARN    string   // empty for the calls whose events name no key
	Alias  string   // one of its aliases, if any
	Gone   bool     // the key does not exist, or is pending deletion and has lost its material for good
	Uses   []Event  // the newest cryptographic calls, newest first
	Whole  bool     // the trail has no other uses
	Counts []Count  // of yesterday and today; only keyward has them
	Rights []Rights // of refused callers
	// Returns are the key's MaterialReturns, newest first. They are read if a call lacked key material.
	Returns Fact[[]Event]

	Lock *LockedKey // nil unless nobody can change its policy
	// AwaitsPolicy is set if the key's policy was reset, and nobody has called PutKeyPolicy since.
	AwaitsPolicy bool

	Return   *KeyReturn // read if a call was denied
	Restored bool       // Facts.Restore is set
}

// Count counts a principal's calls of an operation on a day.
type Count struct {
	PrincipalArn, Operation string
	Count, Refused          int64 // successful and failed calls
	LastTime                time.Time
}

// Suspect reports whether the last of the counted calls may be a recent failure.
func (n Count) Suspect(now time.Time) bool {
	return n.Refused > 0 && now.Sub(n.LastTime) < FailureWindow
}

// Has reports whether an event is of the count's principal and operation.
func (n Count) Has(e Event) bool { return e.Principal == n.PrincipalArn && e.Name == n.Operation }

// Rights say whether a principal may call an operation with a key.
type Rights struct {
	Principal, Operation string
	// Now is the decision about a call like the last successful one in Uses. AWS has no such operation.
	Now Fact[Decision]
	// Changes concern the key's policy and grants, and the principal's own policies, newest first.
	Changes Fact[[]Event]
}

// Decision is a result of ExplainPermission.
type Decision struct {
	Allowed bool
	By      string
	Reason  policy.Reason
}

// Denied reports whether the call was refused for a lack of permission.
func (e *Event) Denied() bool { return strings.HasPrefix(e.ErrorCode, "AccessDenied") }

// Authorized reports whether the event proves that the caller had access to the key. KMS checks
// permissions before the key's state.
func (e *Event) Authorized() bool {
	return slices.Contains([]string{"", "DisabledException", "KMSInvalidStateException"}, e.ErrorCode)
}

// Failed reports whether the call failed. Dry runs, such as the doctor's own, do not count.
func (e *Event) Failed() bool {
	return e.ErrorCode != "" && e.ErrorCode != "DryRunOperationException" && !strings.Contains(e.Request, `"dryRun":true`)
}

// FailedLately reports whether the call failed in the FailureWindow.
func (e *Event) FailedLately(now time.Time) bool {
	return e.Failed() && now.Sub(e.Time) < FailureWindow
}

// streak is a series of calls of an operation by a principal that failed with one error.
type streak struct {
	Event     // the last
	first     time.Time
	count     int
	recovered bool   // a later call succeeded
	success   *Event // the call before the series, if it is known
	cause     cause
}

// cause is why the calls of a streak fail now.
type cause int

const (
	ended             cause = iota
	ownFault                // the caller's request is wrong, or the caller never had the permission
	keyState                // the key is disabled, or the like
	lostRights              // the caller had the permission
	storeFault              // the key store has a finding that explains it
	noSessions              // sessionsExhausted reports it
	cutOff                  // an access key, alias or role was changed
	neverUsed               // the key is deleted, and the caller never used it
	unknownUse              // the key is deleted, and the caller may have used it
	missingKey              // the key is gone, and no deletion is on record
	lostMaterial            // the key lacks the key material of the ciphertext
	resetUnfinished         // the reset of a key policy grants no access by itself
	keyLocked               // only a new key policy helps, and nobody can set one
	accessNotRestored       // the key has returned from a backup without the caller's permission
	maybeNotRestored        // the caller's permission may be newer than the restored backup
	guarded                 // a guardrail denies what the caller is not known to need
	newlyGuarded            // a guardrail denies what the caller used to do
	unexplained
)

// streaks returns the series of failures that reach into the FailureWindow, newest first.
func (k *FailingKey) streaks(now time.Time) (all []*streak) {
	succeeded := make(map[[2]string]bool)
	for _, e := range k.Uses {
		if e.ErrorCode == "" {
			succeeded[[2]string{e.Principal, e.Name}] = true
			for _, s := range all {
				if s.Principal == e.Principal && s.Name == e.Name && s.success == nil {
					s.success = &e
				}
			}
		}
		// The event of a ReEncrypt has two keys, and its message names the one at fault.
		if !e.Failed() || e.Name == "ReEncrypt" && strings.Contains(e.ErrorMessage, ":key/") && !strings.Contains(e.ErrorMessage, k.ARN) {
			continue
		}
		at := slices.IndexFunc(all, func(s *streak) bool {
			return s.Principal == e.Principal && s.Name == e.Name && s.ErrorCode == e.ErrorCode && s.success == nil &&
				s.LacksMaterial == e.LacksMaterial
		})
		if at >= 0 {
			all[at].first, all[at].count = e.Time, all[at].count+1
		} else if now.Sub(e.Time) < FailureWindow {
			all = append(all, &streak{Event: e, first: e.Time, count: 1, recovered: succeeded[[2]string{e.Principal, e.Name}]})
		}
	}
	return all
}

// Hidden returns the suspect counts whose calls are not in Uses, because newer events were too many.
func (k *FailingKey) Hidden(now time.Time) []Count {
	return slices.DeleteFunc(slices.Clone(k.Counts), func(n Count) bool { return !n.Suspect(now) || slices.ContainsFunc(k.Uses, n.Has) })
}

func (k *FailingKey) rights(principal, operation string) Rights {
	if at := slices.IndexFunc(k.Rights, func(r Rights) bool { return r.Principal == principal && r.Operation == operation }); at >= 0 {
		return k.Rights[at]
	}
	return Rights{}
}

// Worked reports whether the principal is known to have called the operation with success.
func (k *FailingKey) Worked(principal, operation string) bool {
	n := Count{PrincipalArn: principal, Operation: operation}
	return slices.ContainsFunc(k.Uses, func(e Event) bool { return n.Has(e) && e.ErrorCode == "" }) ||
		slices.ContainsFunc(k.Counts, func(n Count) bool { return n.PrincipalArn == principal && n.Operation == operation && n.Count > 0 })
}

// serviceErrors are the errors for which no caller is to blame.
var serviceErrors = []string{"DisabledException", "KMSInvalidStateException", "KMSInternalException", "KeyUnavailableException", "DependencyTimeoutException"}

// saysWithdrawn reports whether the error says that a key is disabled, or pending deletion or import.
func (s *streak) saysWithdrawn(keyARN string) bool {
	return s.ErrorCode == "DisabledException" || strings.Contains(s.ErrorMessage, keyARN+" is pending")
}

// judge returns the cause of a streak. broken says whether the key's store has a finding of that severity.
func (k *FailingKey) judge(s *streak, broken bool) cause {
	inStore := k.Metadata.CustomKeyStoreId != nil
	withdrawn := s.saysWithdrawn(k.ARN)
	switch {
	case s.LacksMaterial && len(k.Returns.Value) > 0 && !k.Returns.Value[0].Time.Before(s.Time):
		return ended
	case s.LacksMaterial: // other ciphertexts of the key keep working
		return lostMaterial
	case s.recovered:
		return ended
	case s.Denied() && byGuardrail.MatchString(s.ErrorMessage):
		return k.judgeGuarded(s)
	case s.Denied():
		return k.judgeRefusal(s)
	case !slices.Contains(serviceErrors, s.ErrorCode) || k.ARN == "" || k.Gone:
		return ownFault
	case withdrawn && k.Withdrawn():
		return keyState
	case k.Metadata.KeyState != "" && (withdrawn || strings.Contains(s.ErrorMessage, k.ARN+" is ")):
		if k.Metadata.KeyState != kmstypes.KeyStateUnavailable {
			return ended // the message names a state that the key has left
		}
		return storeFault
	case broken:
		return storeFault
	case noSession(s.ErrorCode, s.ErrorMessage):
		return noSessions
	case k.workedSince(s), inStore && !strings.Contains(s.ErrorMessage, keystore.NoMaterial):
		return ended // the diagnosis of the key store covers all other errors
	case inStore && slices.ContainsFunc(k.Changes.Value, func(e Event) bool { return !e.Time.Before(s.Time) }):
		return ended // material was restored, or the key store was connected again
	}
	return unexplained
}

// workedSince reports whether any caller has called the operation with success after a streak. The doctor's own trial proves all operations.
func (k *FailingKey) workedSince(s *streak) bool {
	return k.Use.Known() && k.Use.Value == nil || slices.ContainsFunc(k.Uses[:max(0, slices.Index(k.Uses, s.Event))], func(e Event) bool {
		return e.ErrorCode == "" && (e.Name == s.Name || e.Name == "Decrypt")
	})
}

// judgeRefusal distinguishes a client that has lost a permission from one that never had it, or that sends a wrong encryption context.
func (k *FailingKey) judgeRefusal(s *streak) cause {
	r := k.rights(s.Principal, s.Name)
	changedSince := len(r.Changes.Value) > 0 && r.Changes.Value[0].Time.After(s.Time)
	switch {
	case !k.Worked(s.Principal, s.Name):
		return k.judgeAfterRestore(s)
	case r.Now.Known() && r.Now.Value.Allowed:
		if changedSince {
			return ended
		}
		return ownFault
	case r.Now.Known() && s.success != nil:
		return lostRights
	case changedSince:
		return ended
	case r.Now.Known(), s.success != nil && len(k.suspectChanges(s)) > 0:
		return lostRights
	}
	return ownFault
}

// suspectChanges returns the changes that can have taken a permission between the last success and the first known failure of a streak, newest
// first. Without the event of that success, the counts show its day.
func (k *FailingKey) suspectChanges(s *streak) []Event {
	var worked time.Time
	if s.success != nil {
		worked = s.success.Time
	}
	for _, n := range k.Counts {
		if day := n.LastTime.Truncate(24 * time.Hour); n.Has(s.Event) && n.Count > 0 && day.After(worked) {
			worked = day
		}
	}
	return slices.DeleteFunc(slices.Clone(k.rights(s.Principal, s.Name).Changes.Value), func(e Event) bool {
		return e.Name == "CreateGrant" || e.Time.After(s.first) || e.Time.Before(worked)
	})
}

// Withdrawn reports whether the key's own state keeps it from being used.
func (k *Key) Withdrawn() bool { return slices.Contains(WithdrawnStates, k.Metadata.KeyState) }

// WithdrawnStates are the states of keys that were taken out of use.
var WithdrawnStates = []kmstypes.KeyState{
	kmstypes.KeyStateDisabled, kmstypes.KeyStatePendingDeletion, kmstypes.KeyStatePendingReplicaDeletion, kmstypes.KeyStatePendingImport,
}

func (k *FailingKey) store() string { return aws.ToString(k.Metadata.CustomKeyStoreId) }
