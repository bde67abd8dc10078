package diagnosis

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"keyward/internal/base/arn"
	"keyward/internal/base/terminal"
)

// CheckChanges is the name of the check that exists while the database has lost changes, until an operator confirms that.
const CheckChanges = "changes"

// Loss is a period whose changes the nodes' database has lost, although they were acknowledged.
type Loss struct {
	From *time.Time // nil if the period began before the start of the node that noticed it
	To   *time.Time
	// Changes may be lost. They are in their order, and only those that a running node remembered.
	Changes []LostChange
	// Omitted is the number of further changes, which only the logs of nodes name.
	Omitted int
}

// LostChange is a change that the database may have lost.
type LostChange struct {
	Number    int64  // in the log of changes
	Operation string // such as "DisableKey"; empty for background work
	Resource  string // an ARN, an ID of IAM, or words such as AnyKeyStore
	Owner     string // the ARN of the user or role with this ID or access key, if the database has it
}

// AnyKeyStore is the Resource of changes of custom key stores.
const AnyKeyStore = "a custom key store"

// PasswordRepair says what to do after a change of AnyKeyStore was lost.
const PasswordRepair = "The database may have lost a key store's latest kmsuser password. " +
	"If the HSMs reject the stored password, disconnect the key store, " +
	"change the password in the HSMs, set it with aws kms update-custom-key-store, and reconnect."

// Period returns words that can follow "changes".
func (l Loss) Period() string {
	const layout = "2006-01-02 15:04:05 UTC"
	to := l.To.Add(time.Second - 1).UTC().Format(layout)
	if l.From == nil {
		return "from an unknown time until at least " + to
	}
	return "from " + l.From.UTC().Format(layout) + " until at least " + to
}

func (c LostChange) String() string {
	text := cmp.Or(c.Operation, "A change") + " of " + c.Resource
	if c.Owner != "" {
		text += " (" + c.Owner + ")"
	}
	return text
}

// Losses are the losses that no operator has confirmed.
type Losses []Loss

// ID changes whenever a node adds to the losses. A confirmation names it, so that it covers only what the operator has seen.
func (all Losses) ID() string {
	sum := sha256.New()
	for _, l := range all {
		_, _ = fmt.Fprintln(sum, l.Period(), l.Changes, l.Omitted) // a hash does not fail
	}
	return fmt.Sprintf("%x", sum.Sum(nil)[:4])
}

// Check returns the check of at least one loss. Its repair names at most limit changes. Its text names none, because it becomes a warning
// for callers who must not see other accounts.
func (all Losses) Check(limit int) Check {
	var periods []string
	var changes []LostChange
	omitted := 0
	for _, l := range all {
		periods, changes, omitted = append(periods, l.Period()), append(changes, l.Changes...), omitted+l.Omitted
	}
	steps := []Step{{
		Purpose: "Copy the disk of the former primary database server before it becomes a standby. That disk may " +
			"hold the only copy of keys that were created or rotated during that period.",
	}}
	steps = append(steps, repeatAll(changes, limit)...)
	if omitted > 0 {
		steps = append(steps, Step{Purpose: fmt.Sprintf("The node logs list %d more changes.", omitted)})
	}
	if slices.ContainsFunc(changes, func(c LostChange) bool { return c.Resource == AnyKeyStore }) {
		steps = append(steps, Step{Purpose: PasswordRepair})
	}
	return Check{
		Name: CheckChanges, State: StateAtRisk, Manual: CheckManuals[CheckChanges],
		Text: "The database reverted to an earlier state, and has lost acknowledged changes " + strings.Join(periods, ", and ") +
			". Keys and credentials that were revoked during that period may work again.",
		Repair: append(steps, Step{
			Purpose: "To find other lost changes, search your SIEM and ask your team. This list may be incomplete, " +
				"because each node tracks only the last ten minutes of changes, and forgets them when it restarts. " +
				"The database also lost the audit events for the lost changes.",
		}, Step{
			Purpose: "Acknowledge the loss. This clears the warning, but does not restore anything. " +
				"To prevent future losses, use a synchronous standby.",
			Command: "keyward admin lost-changes --confirm " + all.ID(),
		}),
	}
}

// repeatAll returns a step for each change, up to a limit. Those with a command come first, because they end somebody's access.
func repeatAll(changes []LostChange, limit int) []Step {
	var urgent, others []Step
	for i, c := range changes {
		if step := c.repeat(changes[:i], changes[i+1:]); step.Command != "" {
			urgent = append(urgent, step)
		} else {
			others = append(others, step)
		}
	}
	steps := append(urgent, others...)
	if len(steps) > limit {
		return append(steps[:limit], Step{Purpose: fmt.Sprintf("List the %d other changes.", len(steps)-limit), Command: "keyward admin lost-changes"})
	}
	return steps
}

func (c LostChange) repeat(earlier, later []LostChange) Step {
	among := func(changes []LostChange, operation string) bool {
		return slices.ContainsFunc(changes, func(o LostChange) bool { return o.Resource == c.Resource && o.Operation == operation })
	}
	again := Step{Purpose: c.String() + " may be lost. Repeat the call with credentials for the account that owns " +
		"the resource."}
	switch key, err := arn.Parse(c.Resource); {
	case c.Operation == "CreateKey":
		return Step{Purpose: c.String() + " may be lost. If the key is missing, data encrypted with it cannot be decrypted."}
	case c.Operation == "DisableKey" && err == nil && !among(later, "EnableKey") && !among(earlier, "CreateKey"):
		again.Command = terminal.Command("aws", "kms", "disable-key", "--region", key.Region, "--key-id", c.Resource)
	case c.Operation == "DeleteAccessKey" && strings.Contains(c.Owner, ":user/"):
		again.Command = terminal.Command("aws", "iam", "delete-access-key", "--user-name", path.Base(c.Owner), "--access-key-id", c.Resource)
	default:
		return Step{Purpose: c.String() + " may be lost. Check the resource, and repeat the change if necessary."}
	}
	return again
}
