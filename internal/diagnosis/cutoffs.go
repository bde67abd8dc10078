package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Cutoff is an access key, alias or role whose change keeps clients from their KMS keys. One of the three is set.
type Cutoff struct {
	AccessKey, Alias string
	// ReturnedKey is the ARN of the key whose data Calls decrypt, if it has returned from a backup
	// without Alias.
	ReturnedKey string
	Role        string        // its ARN; all Calls then have the same principal
	Calls       []Event       // that failed in the FailureWindow, newest first; at least one
	Changes     Fact[[]Event] // newest first; for a role, those since the caller last assumed it
}

// Removal returns the last change that took the alias from a key, or nil.
func (o *Cutoff) Removal() *Event {
	if at := slices.IndexFunc(o.Changes.Value, func(e Event) bool { return e.FormerKey != "" }); at >= 0 {
		return &o.Changes.Value[at]
	}
	return nil
}

// deactivation returns the last change of the access key if that was its deactivation, or nil.
func (o *Cutoff) deactivation() *Event {
	if all := o.Changes.Value; len(all) > 0 && strings.Contains(all[0].Request, `"status":"Inactive"`) {
		return &all[0]
	}
	return nil
}

// ended reports whether a change after the last call may have removed the cause.
func (o *Cutoff) ended() bool {
	changedSince := len(o.Changes.Value) > 0 && o.Changes.Value[0].Time.After(o.Calls[0].Time)
	return changedSince && o.deactivation() == nil
}

func (o *Cutoff) summarize(now time.Time) []FailedCalls {
	k := &FailingKey{Uses: o.Calls}
	streaks := k.streaks(now)
	for _, s := range streaks {
		if !o.ended() {
			s.cause = cutOff
		}
	}
	return k.summarize(streaks)
}

// finding returns a finding whose step has no calls, so that --fix cannot undo the answer to a leak.
func (o *Cutoff) finding(sentence, author, purpose string, undo Call) found {
	f := found{sentence: sentence, evidence: []Evidence{(&streak{Event: o.Calls[0]}).evidence()}}
	f.blame(act{text: author}, o.Changes)
	f.needs.steps = []Step{{Purpose: author + " " + purpose, Command: undo.command}}
	return f
}

// inactiveAccessKeys finds clients that sign with an inactive access key. That may be intended, so it is only a risk.
func inactiveAccessKeys(c *chain) (all []found) {
	for _, o := range c.Cutoffs {
		if !c.storeless() || o.AccessKey == "" || o.ended() {
			continue
		}
		owner, author := caller(o.Calls[0].Principal), unknownAuthor("deactivated "+o.AccessKey, o.Changes)
		if e := o.deactivation(); e != nil {
			author = e.did("deactivated "+o.AccessKey) + ". Find out why."
		}
		input := []any{"AccessKeyId", o.AccessKey, "Status", "Active"}
		if strings.HasPrefix(owner, "user/") {
			input = append(input, "UserName", owner[strings.LastIndexByte(owner, '/')+1:])
		}
		all = append(all, o.finding(
			fmt.Sprintf("A client at %s is still using the inactive access key %s, which belongs to %s.",
				o.Calls[0].Address, o.AccessKey, owner), author,
			"If the access key may have leaked, these calls could be from an attacker: "+
				"leave it inactive and issue your client a new one. Reactivate it only if it was deactivated by mistake.",
			AWSCall("iam", "UpdateAccessKey", input...)))
	}
	return all
}

// changedAliases finds clients whose calls fail since their alias was moved or deleted.
func changedAliases(c *chain) (all []found) {
	for _, o := range c.Cutoffs {
		if c.storeless() && o.ReturnedKey != "" {
			all = append(all, found{
				sentence: fmt.Sprintf("Clients use %s to decrypt data of %s, which has returned from a backup.",
					o.Alias, keyID(o.ReturnedKey)),
				evidence: []Evidence{(&streak{Event: o.Calls[0]}).evidence()},
				needs:    needs{steps: []Step{passARNStep(o.Alias, o.ReturnedKey)}},
			})
		}

		removal := o.Removal()
		if !c.storeless() || removal == nil {
			continue
		}
		what, undo := "moved ", "UpdateAlias"
		if removal.Name == "DeleteAlias" {
			what = "deleted "
		}
		if o.Changes.Value[0].Name == "DeleteAlias" {
			undo = "CreateAlias"
		}
		all = append(all, o.finding(
			fmt.Sprintf("Calls using %s have been failing since the alias stopped pointing to %s.",
				o.Alias, removal.FormerKey), removal.did(what+o.Alias)+"."+askFirst,
			"If the change was intended, update the clients or their permissions. "+
				"Otherwise, point the alias back to the previous key. "+
				"The previous key cannot decrypt data that was encrypted with a different key in the meantime.",
			AWSCall("kms", undo, "AliasName", o.Alias, "TargetKeyId", removal.FormerKey)))
	}
	return all
}

// changedRoles finds callers that cannot assume a role since it was deleted or its trust policy changed.
func changedRoles(c *chain) (all []found) {
	for _, o := range c.Cutoffs {
		if !c.storeless() || o.Role == "" || o.ended() {
			continue
		}

		role := caller(o.Role)
		var acts []string
		for _, e := range slices.Backward(o.Changes.Value) {
			acts = append(acts, e.did(RoleChanges[e.Name]+" "+role))
		}

		who := caller(o.Calls[0].Principal)
		all = append(all, o.finding(
			fmt.Sprintf("%s can no longer assume %s.", who, role), list(acts)+"."+askFirst,
			fmt.Sprintf("If the change was intended, stop the client. Otherwise, make sure that the role "+
				"exists, and allow %s in its trust policy with aws iam update-assume-role-policy.", who),
			Call{}))
	}
	return all
}

// RoleChanges describes the events that change who can assume a role.
var RoleChanges = map[string]string{
	"UpdateAssumeRolePolicy": "changed the trust policy of",
	"DeleteRole":             "deleted",
	"CreateRole":             "recreated",
}
