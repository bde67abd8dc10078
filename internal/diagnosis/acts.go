package diagnosis

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
)

// act is a deliberate change that caused a finding. The report names its author before the step that undoes it.
type act struct {
	text string // whole sentences
	// undo is the operation that undoes it, and resource a part of that call's input.
	undo, resource string
}

const askFirst = " Find out why before you revert this change."

// did returns a sentence without its full stop, such as "user/ops disabled the key on 2026-12-17 09:12 UTC".
func (e *Event) did(what string) string {
	return fmt.Sprintf("%s %s on %s", cmp.Or(e.By, "KMS"), what, date(e.Time))
}

// unknownAuthor returns the text for a change without an event.
func unknownAuthor(what string, changes Fact[[]Event]) string {
	if changes.Missing != nil {
		return fmt.Sprintf("Could not determine who %s (%s). Find out who made the change before you revert it.", what, changes.Missing.Why)
	}
	return fmt.Sprintf("The audit log does not show who %s. Find out who made the change before you revert it.", what)
}

// blame records who caused a finding: as evidence, and for the step with the call that undoes it.
func (f *found) blame(a act, changes Fact[[]Event]) {
	f.evidence = append(f.evidence, Evidence{Source: cmp.Or(changes.Source, "cloudtrail:LookupEvents"), Text: a.text})
	f.needs.acts = append(f.needs.acts, a)
}

// needEvents selects the events that can show the author of a finding.
func (f *found) needEvents(resource string, names ...string) {
	f.resources, f.changes = append(f.resources, resource), append(f.changes, names...)
}

// WantedChanges returns the resources, and the names of their events, that Store.Changes needs for the store's findings.
func (f *Facts) WantedChanges(s *Store) (resources, names []string) {
	for _, one := range (&chain{s, f}).look() {
		resources, names = union(resources, one.resources), union(names, one.changes)
	}
	return resources, names
}

// nameAuthors adds each act to the first step that undoes it.
func (p *planner) nameAuthors() {
	for _, a := range p.acts {
		at := slices.IndexFunc(p.planned, func(s Step) bool {
			return slices.ContainsFunc(s.Calls, func(c Call) bool { return c.Operation == a.undo && strings.Contains(string(c.Input), a.resource) })
		})
		if at >= 0 && !strings.Contains(p.planned[at].Purpose, a.text) {
			p.planned[at].Purpose += " " + a.text
		}
	}
}

// changesOf returns the changes with one of the names whose requests name a resource, newest first.
func (c *chain) changesOf(resource string, names ...string) []Event {
	return slices.DeleteFunc(slices.Clone(c.Changes.Value), func(e Event) bool {
		return !slices.Contains(names, e.Name) || !strings.Contains(e.Request, `"`+resource+`"`)
	})
}

// blameDeletion names the author of a deletion. names has the deletion's event first, and then the events that reverse it.
func (c *chain) blameDeletion(f *found, what, resource, undo string, names ...string) {
	text := unknownAuthor(what, c.Changes)
	if all := c.changesOf(resource, names...); len(all) > 0 && all[0].Name == names[0] {
		text = all[0].did(what) + "." + askFirst
	}
	f.blame(act{text: text, undo: undo}, c.Changes)
	f.needEvents(resource, names...)
}

// blameRule names who revoked a rule of a security group. It does not compare the rules, because not all events have them.
func (c *chain) blameRule(f *found, r missingGroupRule) {
	suffix := "SecurityGroupIngress"
	if r.egress {
		suffix = "SecurityGroupEgress"
	}
	what := fmt.Sprintf("revoked an %s rule in %s", direction(r.egress), r.group)
	a := act{unknownAuthor(what, c.Changes), "Authorize" + suffix, r.group}
	all := slices.DeleteFunc(c.changesOf(r.group, "Revoke"+suffix), func(e Event) bool {
		var changed struct{ GroupID string } // the request may name r.group only as the peer of another group's rule
		return json.Unmarshal([]byte(e.Request), &changed) != nil || changed.GroupID != r.group
	})
	switch {
	case len(all) == 1:
		a.text = all[0].did(what) + "." + askFirst
	case len(all) > 1:
		a.text = fmt.Sprintf("Any of several revocations could have removed the rule. Most recently, %s, and %s. "+
			"Find out why before you restore the rule.", all[1].did("revoked a rule"), all[0].did("revoked a rule"))
	}
	f.blame(a, c.Changes)
	f.needEvents(r.group, "Revoke"+suffix)
}

// blameEntry names who wrote the entry of a network ACL that denies traffic. Without such an entry, or after later changes, the cause is unknown.
func (c *chain) blameEntry(f *found, m missingEntry) {
	a := act{unknownAuthor("changed "+m.acl, c.Changes), "CreateNetworkAclEntry", m.acl}
	for _, e := range c.changesOf(m.acl, aclChanges...) {
		var entry struct {
			RuleNumber int
			Egress     bool
		}
		if json.Unmarshal([]byte(e.Request), &entry) != nil || entry.RuleNumber > 0 && entry.Egress != m.egress {
			continue
		}
		// An earlier entry that is gone or changed may have allowed the traffic, and another ACL may have been in force.
		if m.denier == 0 || entry.RuleNumber < m.denier && e.Name != "CreateNetworkAclEntry" {
			a.text = fmt.Sprintf("Could not determine which change to %s is the cause. Most recently, %s. "+
				"Find out why before you change the ACL.", m.acl, e.did("called "+e.Name))
			break
		}
		if entry.RuleNumber == m.denier {
			if e.Name != "DeleteNetworkAclEntry" { // otherwise the trail is late
				a.text = e.did(fmt.Sprintf("set %s rule %d in %s", direction(m.egress), m.denier, m.acl)) + "." + askFirst
			}
			break
		}
	}
	f.blame(a, c.Changes)
	f.needEvents(m.acl, aclChanges...)
}

var aclChanges = []string{"CreateNetworkAclEntry", "ReplaceNetworkAclEntry", "DeleteNetworkAclEntry", "ReplaceNetworkAclAssociation"}

// StateChanges are the names of the events in Key.Changes.
var StateChanges = []string{"DisableKey", "EnableKey", "ScheduleKeyDeletion", "CancelKeyDeletion", "DeleteImportedKeyMaterial", "DeleteExpiredKeyMaterial", "ImportKeyMaterial",
	"RestoreKey"}

// keyActs has the changes that keep a key from being used, with the states in which they can leave it.
var keyActs = map[string]struct {
	what   string
	states []kmstypes.KeyState
}{
	"DisableKey":                {"disabled the key", []kmstypes.KeyState{kmstypes.KeyStateDisabled}},
	"ScheduleKeyDeletion":       {"scheduled the key's deletion", []kmstypes.KeyState{kmstypes.KeyStatePendingDeletion, kmstypes.KeyStatePendingReplicaDeletion}},
	"CancelKeyDeletion":         {"cancelled the deletion", []kmstypes.KeyState{kmstypes.KeyStateDisabled, kmstypes.KeyStatePendingImport}},
	"DeleteImportedKeyMaterial": {"deleted the key material", []kmstypes.KeyState{kmstypes.KeyStatePendingImport}},
	"DeleteExpiredKeyMaterial":  {"deleted the expired key material", []kmstypes.KeyState{kmstypes.KeyStatePendingImport}},
}

// awaitsReview reports whether a key is disabled only because it has returned, and not by a decision.
func (k *Key) awaitsReview() bool {
	for _, e := range k.Changes.Value {
		if e.Name != "RestoreKey" {
			return k.Metadata.KeyState == kmstypes.KeyStateDisabled && e.Name != "DisableKey" && e.Name != "CancelKeyDeletion"
		}
	}
	return k.Metadata.KeyState == kmstypes.KeyStateDisabled
}

// authors names the authors of all changes since the key was last enabled, because a repair undoes them all.
// unknown completes "does not show who".
func (k *Key) authors(unknown string) string {
	if all := k.Changes.Value; len(all) > 0 && all[0].Name == "RestoreKey" && k.awaitsReview() {
		return all[0].did("brought the key back from a backup") + ". Check who can use it first."
	}

	var acts []Event // newest first
	for _, e := range k.Changes.Value {
		if e.Name == "EnableKey" || e.Name == "ImportKeyMaterial" {
			break
		}
		if _, ok := keyActs[e.Name]; ok {
			if len(acts) > 0 && acts[len(acts)-1].Name == e.Name {
				acts = acts[:len(acts)-1] // a repetition changed nothing
			}
			acts = append(acts, e)
		}
	}
	if len(acts) == 0 || !slices.Contains(keyActs[acts[0].Name].states, k.Metadata.KeyState) {
		return unknownAuthor(unknown, k.Changes)
	}
	var text string
	for _, e := range acts[:min(len(acts), listed)] {
		text = e.did(keyActs[e.Name].what) + ". " + text
	}
	if len(acts) == 1 && acts[0].Name == "DeleteExpiredKeyMaterial" {
		return strings.TrimSpace(text)
	}
	return text + "This may have been a response to a security incident, so ask before you revert the change."
}
