package diagnosis

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/base/arn"
	"keyward/internal/base/terminal"
)

// examineClients reports the failed calls of clients, and the findings about keys in no key store. It returns nil if there is nothing to say.
func examineClients(f *Facts, stores []KeyStore) *Clients {
	c := &chain{Store: &Store{Key: f.OrdinaryKey}, Facts: f}
	out := &Clients{Failures: []FailedCalls{}, Findings: []Finding{}, Unknown: []Unknown{}}
	out.Unknown = append(out.Unknown, slices.Concat(c.keyUnknown(), f.UnseenCalls)...)
	for n := range f.Failing {
		k := f.withoutDeletedKeyCalls(f.Failing[n])
		broken := slices.ContainsFunc(stores, func(s KeyStore) bool {
			return s.Id == k.store() && slices.ContainsFunc(s.Findings, func(f Finding) bool { return f.Severity == SeverityBroken && !ownCause(f.Id) })
		})
		streaks := slices.DeleteFunc(k.judged(f.Now, broken), func(s *streak) bool {
			return s.cause == ownFault && slices.ContainsFunc(f.Cutoffs, func(o Cutoff) bool { return slices.Contains(o.Calls, s.Event) })
		})
		out.Failures = append(out.Failures, k.summarize(streaks)...)
		for _, n := range k.Hidden(f.Now) {
			out.Unknown = append(out.Unknown, Unknown{Link: LinkCalls, Optional: true, Why: fmt.Sprintf(
				"when and why %s to %s by %s failed on %s: no details in the audit events retrieved for %s",
				count(int(n.Refused), "call"), n.Operation, caller(n.PrincipalArn), n.LastTime.UTC().Format(time.DateOnly), k.Name)})
		}
	}
	for _, k := range f.DeletedKeys {
		out.Failures = append(out.Failures, k.summarize(f.Now)...)
	}
	for _, o := range f.Cutoffs {
		out.Failures = append(out.Failures, o.summarize(f.Now)...)
	}
	slices.SortStableFunc(out.Failures, func(a, b FailedCalls) int {
		return slices.Index(failureStates, a.State) - slices.Index(failureStates, b.State)
	})
	found := c.look()
	var all needs
	for _, one := range found {
		out.Findings = append(out.Findings, one.finding(c))
		all.add(one.needs)
	}
	out.Repair = append([]Step{}, all.plan(c).planned...)
	if c.Key != nil {
		out.Key = new(c.keyLink(found))
	} else if f.OnlyDeletedKey {
		out.Key = &Link{Name: LinkKey, State: StateBroken, Text: keyID(f.DeletedKeys[0].ARN) + " no longer exists"}
	} else if f.LockedSubject != "" {
		out.Key = f.lockedSubjectLink()
	} else if len(out.Failures)+len(out.Unknown) == 0 {
		return nil
	}
	return out
}

const callsFailID = "calls-fail"

// ownCause reports whether a finding concerns a single key, for a reason that is not its key store's.
func ownCause(id string) bool {
	return strings.HasPrefix(id, "calls-") || strings.HasPrefix(id, "key-")
}

// keyCatalogue lists what can be found about keys that are in no key store.
var keyCatalogue = slices.DeleteFunc(slices.Clone(Catalogue), func(k Kind) bool { return !ownCause(k.ID) })

func (k *FailingKey) judged(now time.Time, broken bool) []*streak {
	all := k.streaks(now)
	for _, s := range all {
		if s.cause = k.judge(s, broken); k.isLockedOut(s, s.cause) {
			s.cause = keyLocked
		}
		if k.AwaitsPolicy && k.needsPolicy(s) {
			s.cause = resetUnfinished
		}
	}
	return all
}

// failureStates are in the order of their importance.
var failureStates = []string{StateBroken, StateAtRisk, StateRefused, StateEnded}

// outcomes has the state of failures with each cause, and the sentence that explains it.
var outcomes = map[cause]struct{ state, text string }{
	ended:           {StateEnded, "Later calls succeeded, or the cause is no longer present."},
	ownFault:        {StateRefused, "No server-side problem was found."},
	keyState:        {StateBroken, ""},
	lostRights:      {StateAtRisk, ""},
	storeFault:      {StateBroken, "The cause is a key store problem."},
	noSessions:      {StateAtRisk, "All HSM sessions were in use."},
	cutOff:          {StateAtRisk, ""},
	neverUsed:       {StateRefused, "The key was deleted, and these callers never used it."},
	unknownUse:      {StateAtRisk, "It is unknown whether these callers ever used the key."},
	missingKey:      {StateAtRisk, "The key is missing from the installation."},
	lostMaterial:    {StateBroken, ""},
	resetUnfinished: {StateAtRisk, ""},
	keyLocked:       {StateBroken, ""},
	guarded:         {StateRefused, "A guardrail of the organization denied them."},
	newlyGuarded:    {StateAtRisk, ""},
	unexplained:     {StateAtRisk, ""},

	accessNotRestored: {StateAtRisk, ""},
	maybeNotRestored:  {StateRefused, "The permission may be newer than the restored backup."},
}

// summarize makes one entry of the streaks that have the same error and cause.
func (k *FailingKey) summarize(streaks []*streak) (all []FailedCalls) {
	for rest := slices.Clone(streaks); len(rest) > 0; {
		last := rest[0]
		one := FailedCalls{Key: k.ARN, State: outcomes[last.cause].state, ErrorCode: last.ErrorCode, Message: last.ErrorMessage, Since: last.first, Last: last.Time}
		one.KeyStoreId = k.store()
		one.AtLeast = last.ErrorCode == "ThrottlingException" // one event can stand for many throttled calls
		rest = slices.DeleteFunc(rest, func(s *streak) bool {
			if s.ErrorCode != last.ErrorCode || s.cause != last.cause {
				return false
			}
			one.Count += int64(s.count)
			one.AtLeast = one.AtLeast || !k.Whole && s.success == nil
			one.Callers, one.Operations = union(one.Callers, []string{caller(s.Principal)}), union(one.Operations, []string{s.Name})
			if s.first.Before(one.Since) {
				one.Since = s.first
			}
			return true
		})
		one.Text = strings.TrimSpace(k.sentence(one) + " " + outcomes[last.cause].text)
		all = append(all, one)
	}
	return all
}

// sentence says which calls have failed.
func (k *FailingKey) sentence(f FailedCalls) string {
	number, since, counted := count(int(f.Count), "call"), date(f.Since), int64(0)
	if f.AtLeast {
		number, since = "At least "+number, since+" or earlier"
	}
	if k.ARN != "" {
		number += " using " + k.Name
	}
	when := fmt.Sprintf("since %s, most recently at %s", since, f.Last.UTC().Format(time.TimeOnly))
	if f.Count == 1 && !f.AtLeast {
		when = "on " + since
	}
	text := fmt.Sprintf("%s failed with %s %s: %s by %s.", number, f.ErrorCode, when, list(f.Operations), list(f.Callers))
	for _, n := range k.Counts {
		if slices.Contains(f.Callers, caller(n.PrincipalArn)) && slices.Contains(f.Operations, n.Operation) {
			counted += n.Refused
		}
	}
	if f.AtLeast && counted > f.Count {
		text += fmt.Sprintf(" In total, %d calls from these callers failed yesterday and today.", counted)
	}
	return text
}

// caller shortens the ARN of a principal. A root user also stands for the callers of another account,
// whose events do not identify them, so it is shown as its account.
func caller(principal string) string {
	a, err := arn.Parse(principal)
	switch {
	case err != nil:
		return cmp.Or(principal, "an unknown caller")
	case a.Resource == "root":
		return "account " + a.Account
	}
	return a.Resource
}

// withCause returns the streaks with a cause of each failing key of the chain's store.
func (c *chain) withCause(wanted cause) iter.Seq2[*FailingKey, []*streak] {
	return func(yield func(*FailingKey, []*streak) bool) {
		for n := range c.Failing {
			k := c.withoutDeletedKeyCalls(c.Failing[n])
			if k.store() != c.id() {
				continue
			}
			streaks := slices.DeleteFunc(k.judged(c.Now, false), func(s *streak) bool { return s.cause != wanted })
			if len(streaks) > 0 && !yield(k, streaks) {
				return
			}
		}
	}
}

func (s *streak) evidence() Evidence {
	text := fmt.Sprintf("%s by %s: %s: %s", s.Name, caller(s.Principal), s.ErrorCode, s.ErrorMessage)
	return newEvidence("cloudtrail:LookupEvents", s.Time, strings.TrimSuffix(text, ": ")) // some errors have no message
}

// examines reports whether the diagnosis is about a key. Other findings then cover its state and its use.
func (c *chain) examines(k *FailingKey) bool {
	return c.Key != nil && aws.ToString(c.Key.Metadata.Arn) == k.ARN
}

// callsRefused finds clients that call a key which was taken out of use.
func callsRefused(c *chain) (all []found) {
	for k, streaks := range c.withCause(keyState) {
		if !c.examines(k) {
			f := k.withdrawal()
			if c.isForeign(k.ARN) {
				f.needs = needs{advice: []string{askAdministrators(k.ARN)}}
			}
			f.key = k
			if when := k.Metadata.DeletionDate; when != nil {
				f.ending = &EndingRef{Kind: "key-deletion", End: *when, KeyId: keyID(k.ARN)}
			}
			f.sentence += " Clients are still trying to use it."
			f.evidence = append([]Evidence{streaks[0].evidence()}, f.evidence...)
			all = append(all, f)
		}
	}
	return all
}

// isForeign reports whether a key belongs to another account than the examined one.
func (f *Facts) isForeign(keyARN string) bool {
	key, err := arn.Parse(keyARN)
	return err == nil && f.Scope.Account != "" && key.Account != f.Scope.Account
}

// askAdministrators is the advice for a key that is out of use, and that the reader cannot manage.
func askAdministrators(keyARN string) string {
	return "Only a principal that the key policy allows can make " + keyARN + " usable again. " +
		"Ask its administrators why it is out of use, and to enable it."
}

// callsDenied finds clients that seem to have lost a permission. That may be intended, and the key still works, so it is only a risk.
func callsDenied(c *chain) (all []found) {
	for k, streaks := range c.withCause(lostRights) {
		for len(streaks) > 0 {
			s := streaks[0]
			var actions []string
			streaks = slices.DeleteFunc(streaks, func(other *streak) bool {
				if other.Principal == s.Principal {
					actions = union(actions, []string{other.Name})
				}
				return other.Principal == s.Principal
			})
			all = append(all, k.lostRights(s, strings.Join(actions, ", ")))
		}
	}
	return append(all, unfinishedResets(c)...)
}

func (k *FailingKey) lostRights(s *streak, operations string) found {
	r, who := k.rights(s.Principal, s.Name), caller(s.Principal)
	f := found{sentence: fmt.Sprintf("%s is now denied %s on %s, which previously succeeded.",
		who, operations, k.Name), evidence: []Evidence{s.evidence()}}
	f.key = k
	if r.Now.Value.By != "" {
		f.evidence = append(f.evidence, r.Now.evidence("still denied by: "+r.Now.Value.By))
	}
	const doubt = " The client may also have changed its requests, for example by sending a different encryption " +
		"context."
	text := unknownAuthor("changed the permissions", r.Changes) + doubt
	if changes := k.suspectChanges(s); len(changes) > 0 && s.success == nil {
		text = "A permission change is one possible cause. Most recently, " + changes[0].did("called "+changes[0].Name) +
			". Find out why before you revert this change." + doubt
	} else if len(changes) > 0 {
		var acts []string
		for _, e := range slices.Backward(changes) {
			acts = append(acts, e.did("called "+e.Name))
		}
		f.sentence = fmt.Sprintf("%s is no longer allowed to call %s on %s.", who, operations, k.Name)
		text = "Between the last successful call and the first denial, " + list(acts) +
			". This may have been a response to a security incident, so ask before you revert the change."
		if slices.ContainsFunc(changes, func(e Event) bool { return slices.Contains(PrincipalChanges, e.Name) }) {
			text += " " + notInherited
		}
	}
	f.blame(act{text: text}, r.Changes)
	f.needs.advice = []string{fmt.Sprintf("Allow %s to call %s on %s again, or stop that client. %s",
		who, operations, k.Name, text)}
	if k.AwaitsPolicy {
		f.needs.steps = []Step{finishReset(k.ARN)}
	}
	return f
}

// callsFail finds keys whose last calls have failed in KMS for an unknown reason.
func callsFail(c *chain) (all []found) {
	for k, streaks := range c.withCause(unexplained) {
		advice := "Check whether the key still fails: " + terminal.Command("keyward", "doctor", "--key", k.ARN)
		if streaks[0].saysWithdrawn(k.ARN) { // and DescribeKey is denied, so that command would fail
			advice = askAdministrators(k.ARN)
		}

		if !c.examines(k) || !c.Key.Use.Known() {
			all = append(all, found{
				key: k,
				sentence: fmt.Sprintf("%s using %s failed with %s and has not succeeded since.",
					streaks[0].Name, k.Name, streaks[0].ErrorCode),
				evidence: []Evidence{streaks[0].evidence()},
				needs:    needs{advice: []string{advice}},
			})
		}
	}
	return all
}
