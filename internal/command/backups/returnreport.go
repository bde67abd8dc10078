package backups

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"keyward/internal/backup"
	"keyward/internal/base/terminal"
	"keyward/internal/command/target"
	"keyward/internal/services/kms/keys"
)

// returnReport prints the plan and the results of `restore-keys --missing`.
type returnReport struct {
	out     io.Writer
	command *RestoreKeys
	job     *backup.KeyReturn

	target   target.Target
	sessions target.Sessions

	place    string // the file that was read, or the directory that was searched
	searched bool

	policies map[string]string // the first key ID for each policy that was printed
	added    map[string]bool   // the IDs of the keys that the plan adds
}

// say prints a line. Its arguments come from a file that an attacker may have written.
func (r *returnReport) say(indent int, format string, args ...any) {
	_, _ = fmt.Fprintln(r.out, strings.Repeat("  ", indent)+terminal.Visible(fmt.Sprintf(format, args...)))
}

// printPlan reports whether anything would change.
func (r *returnReport) printPlan() (changes bool) {
	r.policies = make(map[string]string)
	r.added = make(map[string]bool)

	for _, c := range r.job.Candidates {
		plan := &c.Outcome
		changes = changes || plan.Changes()

		if plan.Changes() || plan.Problem != "" {
			r.say(0, "%s", c.Key.ARN())
			r.printKeyPlan(c)
			r.say(0, "")
		}
	}
	return changes
}

func (r *returnReport) printKeyPlan(c *backup.Candidate) {
	plan := &c.Outcome

	if plan.Added {
		role := describeRole(c)
		if r.added[c.Key.ID] { // the plan for this key does not know that a related one returns first
			role = ""
		}
		r.added[c.Key.ID] = true
		r.say(1, "returns as %s%s", plan.State, role)
	}
	for _, gain := range plan.Gains {
		if gain.KeyArn == c.Key.ARN() {
			r.say(1, "gains key material %s", shortIDs(gain.MaterialIDs))
		} else {
			r.say(1, "its related key %s gains key material %s", gain.KeyArn, shortIDs(gain.MaterialIDs))
		}
	}
	if plan.NeedsHsmLogin {
		r.say(1, "its key material returns to the HSMs")
	}
	if r.searched {
		r.printSources(c)
	}
	if plan.ValidTo != nil && plan.Changes() {
		r.say(1, "it stops working on %s, when imported key material expires", terminal.Minute(*plan.ValidTo))
	}

	if plan.Added || plan.Locked {
		r.printRecord(c)
	}
	if plan.Added || plan.AwaitsGrants || plan.Grants > 0 {
		for _, g := range c.Grants {
			r.say(1, "grant %.8s: %s", g.ID, describeGrant(g))
		}
	}
	for _, name := range plan.AbsentPrincipals {
		r.say(1, "no access for %s, which does not exist here; a new principal with this name gets none either", name)
	}
	if plan.Changes() {
		r.printLaterChanges(c)
	}
	if c.Unverified && plan.Problem == "" {
		r.say(1, "WARNING: its records in the backup failed their integrity check, so check the details above")
	}
	if plan.Problem != "" {
		r.say(1, "PROBLEM: %s", plan.Problem)
	}
}

func (r *returnReport) printSources(c *backup.Candidate) {
	describe := func(s *backup.Source) string {
		return fmt.Sprintf("%s (%s)", s.Path, terminal.Minute(s.Made))
	}

	r.say(1, "from %s", describe(c.Source))
	for _, d := range c.Donations {
		r.say(1, "%s from %s", strings.TrimSpace("key material "+shortIDs(d.MaterialIDs)), describe(d.From))
	}
}

// printLaterChanges warns of decisions that the backups do not show.
func (r *returnReport) printLaterChanges(c *backup.Candidate) {
	later := c.Outcome.Later

	for _, id := range c.RevokedGrants() {
		r.say(1, "WARNING: grant %.8s was revoked after this backup, and returns", id)
	}
	if later.PolicyChanged != nil && !r.job.DefaultPolicy {
		r.say(1, "WARNING: its policy was replaced on %s, and this backup may have the earlier one",
			terminal.Minute(*later.PolicyChanged))
	}
	if later.MaterialDeleted != nil {
		r.say(1, "WARNING: its imported key material was deleted separately on %s, and returns too",
			terminal.Minute(*later.MaterialDeleted))
	}
	if r.job.PredatesAuditLog(c) {
		r.say(1, "WARNING: the audit log begins on %s, so earlier rotations, revocations "+
			"and expirations could not be checked", terminal.Minute(r.job.AuditLogSince))
	}
}

func (r *returnReport) printRecord(c *backup.Candidate) {
	k := c.Key

	r.say(1, "%s, origin %s, created %s, %s in the backup", k.Spec, k.Origin, terminal.Minute(k.Created), k.State)
	if k.Description != "" {
		r.say(1, "description: %s", k.Description)
	}
	for _, name := range c.Outcome.Aliases {
		r.say(1, "alias: %s", name)
	}
	for _, name := range c.Outcome.TakenAliases {
		r.say(1, "without %s, which another key has now", name)
	}
	for _, tag := range k.Tags {
		r.say(1, "tag: %s=%s", *tag.TagKey, *tag.TagValue)
	}

	switch first, printed := r.policies[k.Policy]; {
	case k.Policy == keys.DefaultPolicy(k.Scope.Account):
		r.say(1, "policy: the default, which leaves access to IAM policies")
	case printed:
		r.say(1, "policy: the same as for %s", first)
	default:
		r.policies[k.Policy] = k.ID
		r.say(1, "policy: %s", compactJSON(k.Policy))
	}
}

func compactJSON(text string) string {
	var compact bytes.Buffer
	if json.Compact(&compact, []byte(text)) != nil {
		return text
	}
	return compact.String()
}

func describeGrant(g keys.Grant) string {
	var operations []string
	for _, o := range g.Operations {
		operations = append(operations, string(o))
	}
	text := g.Grantee.ARN + " may " + strings.Join(operations, ", ")

	var constraints []string
	for _, context := range []map[string]string{g.Equals, g.Subset} {
		for _, name := range slices.Sorted(maps.Keys(context)) {
			constraints = append(constraints, name+"="+context[name])
		}
	}
	if len(constraints) > 0 {
		text += " with the encryption context " + strings.Join(constraints, ", ")
	}
	return text
}

func shortIDs(ids []string) string {
	short := make([]string, len(ids))
	for n, id := range ids {
		short[n] = fmt.Sprintf("%.12s", id)
	}
	return strings.Join(short, ", ")
}

// printResult prints one line, unless there is nothing to say about a key that was not named.
func (r *returnReport) printResult(c *backup.Candidate) {
	result := &c.Outcome
	var parts []string

	switch {
	case result.Added:
		parts = append(parts, "returned as "+string(result.State)+describeRole(c))
	case len(result.Gains) > 0 || result.NeedsHsmLogin:
		parts = append(parts, "gained key material, and is "+string(result.State))
	case result.Grants > 0:
		parts = append(parts, "gained its remaining grants")
	case result.State == "" && result.Problem != "":
		parts = append(parts, "cannot return")
	case len(r.job.Names) > 0 && result.Problem == "":
		parts = append(parts, "found nothing to add; the key is "+string(result.State))
	}

	if result.Problem != "" {
		parts = append(parts, result.Problem)
	}
	if len(parts) > 0 {
		r.say(0, "%s: %s", c.Key.ARN(), strings.Join(parts, ": "))
	}
}

// describeRole is empty unless a multi-Region key has another role than in the backup.
func describeRole(c *backup.Candidate) string {
	switch primary := c.Outcome.PrimaryRegion; {
	case (primary == c.Key.Scope.Region) == c.Key.Primary():
		return ""
	case c.Key.Primary():
		return ", and as a replica of the key in " + primary
	default:
		return ", and as the primary key"
	}
}
