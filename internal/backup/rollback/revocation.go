package rollback

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"keyward/internal/storage/sqlstore"
)

// Revocation is a credential or a permission that was withdrawn after a backup. A restore undoes it.
type Revocation struct {
	Resource string `json:"resource"`
	Change   string `json:"change"` // what happened after the backup, such as "deleted"
}

func (r Revocation) String() string { return r.Resource + ": " + r.Change }

// Merge appends the revocations that a list lacks.
func Merge(list, more []Revocation) []Revocation {
	known := make(map[Revocation]bool)
	for _, r := range list {
		known[r] = true
	}

	for _, r := range more {
		if !known[r] {
			known[r] = true
			list = append(list, r)
		}
	}
	return list
}

// Other is data of the same installation that a backup is compared with.
type Other struct {
	Resources []sqlstore.Resource
	// Descends is set if the data is known to be a later state of the backup. Otherwise it may be an
	// earlier state, or a copy that has changed independently.
	Descends bool
	// Forked is the date of the backup from which such a copy was restored, or zero.
	Forked time.Time
}

// Revocations returns the access that a backup allows, and that the other data has withdrawn. It
// ignores changes that only add access. If the effect of a change is unclear, it counts.
func Revocations(backup []sqlstore.Resource, other Other) (found []Revocation) {
	j := newJudge(backup, other.Resources)
	for _, d := range Compare(backup, other.Resources) {
		if !other.Descends && other.isBehind(d) {
			continue
		}
		for _, change := range j.changes(d) {
			found = append(found, Revocation{d.Either().String(), change})
		}
	}
	return found
}

// SameInstallation reports whether two databases have a common origin. It relies on the accounts'
// creation times, because many installations use the same account IDs.
func SameInstallation(a, b []sqlstore.Resource) bool {
	created := make(map[string]time.Time)
	for _, r := range a {
		if r.Kind == sqlstore.AccountResource {
			created[r.Name] = r.Created
		}
	}

	return slices.ContainsFunc(b, func(r sqlstore.Resource) bool {
		at, found := created[r.Name]
		return found && r.Kind == sqlstore.AccountResource && at.Equal(r.Created)
	})
}

// isBehind reports whether a difference is due to a change that the other data has never seen.
func (o Other) isBehind(d Difference) bool {
	switch {
	case d.Restored == nil:
		return false
	case d.Original == nil:
		return d.Restored.Created.IsZero() || !d.Restored.Created.Before(o.Forked)
	default:
		return d.Original.Version < d.Restored.Version
	}
}

const deleted = "deleted"

// changes describes how a difference withdraws access. It is empty if it does not.
func (j *judge) changes(d Difference) []string {
	before, after := d.Restored, d.Original

	switch kind := d.Either().Kind; {
	case kind == sqlstore.RevocationResource:
		return personChanges(before, after)
	case kind == sqlstore.ReplacementResource:
		return when(replacements(after) > replacements(before), "replaced")
	case kind == sqlstore.TargetResource:
		return j.targetChanges(before, after)
	case before == nil:
		return nil
	}

	switch before.Kind {
	case sqlstore.GuardrailResource:
		return j.guardrailChanges(before, after)
	case sqlstore.KeyResource:
		return j.keyChanges(before, after)
	case sqlstore.IdentityResource:
		return j.identityChanges(before, after)
	case sqlstore.ProviderResource:
		return providerChanges(before, after)
	case sqlstore.AccessKeyResource:
		if after == nil {
			return when(before.State == "Active", deleted)
		}
		return when(before.State == "Active" && after.State != "Active", "deactivated")
	case sqlstore.GrantResource:
		_, key, _ := strings.Cut(before.Name, " of ")
		return when(j.byName[key] != nil, "revoked or retired") // or the key itself is listed
	case sqlstore.PolicyResource: // a deleted one was detached first
		return when(after != nil && restricts(documentOf(before), documentOf(after)), "restricted")
	case sqlstore.AliasResource:
		return when(j.mentions("kms:ResourceAliases") || j.mentions("kms:RequestAlias"),
			"deleted or moved, and policies depend on aliases")
	case sqlstore.KeyStoreResource:
		disconnected := after != nil && strings.HasPrefix(after.State, "DISCONNECT")
		return when(disconnected && !strings.HasPrefix(before.State, "DISCONNECT"), "disconnected")
	case sqlstore.IssuerCAResource, sqlstore.EnclaveRootsResource:
		kept := after != nil && strings.Contains(after.Part("certificates"), before.Part("certificates"))
		return when(!kept, "removed or replaced")
	case sqlstore.SignInClientResource:
		return []string{"removed or replaced"}
	default: // accounts and clusters grant nothing by themselves
		return nil
	}
}

func when(condition bool, change string) []string {
	if !condition {
		return nil
	}
	return []string{change}
}

// keyStateChanges are the states in which a key does not work.
var keyStateChanges = map[string]string{
	"Disabled":               "disabled",
	"PendingDeletion":        "scheduled for deletion",
	"PendingReplicaDeletion": "scheduled for deletion",
	"PendingImport":          "its imported key material was deleted or has expired",
}

func (j *judge) keyChanges(before, after *sqlstore.Resource) []string {
	works := keyStateChanges[before.State] == ""
	if after == nil {
		return when(works, deleted)
	}

	stopped := keyStateChanges[after.State]
	return slices.Concat(
		when(works && stopped != "", stopped),
		when(restricts(before.Part("policy"), after.Part("policy")), "its key policy was restricted"),
		j.tagChanges(keyTags(before), keyTags(after)),
	)
}

func providerChanges(before, after *sqlstore.Resource) (changes []string) {
	if after == nil {
		return []string{deleted}
	}

	for _, client := range removed(before, after, "clients") {
		changes = append(changes, "client ID "+client+" was removed")
	}
	for _, thumbprint := range removed(before, after, "thumbprints") {
		changes = append(changes, "thumbprint "+thumbprint+" was removed")
	}
	return changes
}

// personChanges takes the records by which the tokens of identity providers are rejected.
func personChanges(before, after *sqlstore.Resource) []string {
	until := func(r *sqlstore.Resource) int64 {
		millis, _ := strconv.ParseInt(r.Part("time"), 10, 64)
		return millis
	}

	switch {
	case after == nil:
		return nil
	case after.State == "barred" && (before == nil || before.State != "barred"):
		return []string{"blocked from signing in"}
	default:
		return when(before == nil || before.State != "barred" && until(after) > until(before), "sessions revoked")
	}
}

func replacements(r *sqlstore.Resource) int {
	if r == nil {
		return 0
	}
	return decode[sqlstore.Replacement](r, "replacement").Number
}

// decode returns a part that is stored as JSON. A corrupted one counts as empty.
func decode[T any](r *sqlstore.Resource, part string) (value T) {
	_ = json.Unmarshal([]byte(r.Part(part)), &value)
	return value
}

// removed returns the items of a list that only the first resource has.
func removed(from, to *sqlstore.Resource, part string) []string {
	kept := decode[[]string](to, part)
	return slices.DeleteFunc(decode[[]string](from, part), func(item string) bool {
		return slices.Contains(kept, item)
	})
}
