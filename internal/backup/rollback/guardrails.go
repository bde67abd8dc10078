package rollback

import (
	"slices"

	"keyward/internal/services/identity"
	"keyward/internal/storage/sqlstore"
)

func (j *judge) addGuardrails(before, after []sqlstore.Resource) {
	j.guardrails = make(map[string]string)
	for _, all := range [][]sqlstore.Resource{before, after} {
		for _, r := range all {
			if r.Kind == sqlstore.GuardrailResource {
				j.guardrails[r.Name] = r.Part("policy")
			}
		}
	}

	j.attached = make(map[string]bool)
	for _, r := range after {
		if r.Kind != sqlstore.TargetResource {
			continue
		}
		for _, id := range append(decode[[]string](&r, sqlstore.SCPsPart), decode[[]string](&r, sqlstore.RCPsPart)...) {
			j.attached[id] = true
		}
	}
}

// targetChanges takes the organization's records of an account or the root. before may be nil.
func (j *judge) targetChanges(before, after *sqlstore.Resource) []string {
	if after == nil {
		return nil // such records are never deleted
	}
	wasClosed := before != nil && before.State == sqlstore.ClosedState

	restricted := restrictsAll(j.guardrailsAt(before, sqlstore.SCPsPart), j.guardrailsAt(after, sqlstore.SCPsPart)) ||
		restrictsAll(j.guardrailsAt(before, sqlstore.RCPsPart), j.guardrailsAt(after, sqlstore.RCPsPart))

	return slices.Concat(
		when(!wasClosed && after.State == sqlstore.ClosedState, "closed"),
		when(restricted, "its guardrails were tightened"),
	)
}

// guardrailsAt returns the documents of one kind that are attached to a target, which may be nil.
func (j *judge) guardrailsAt(target *sqlstore.Resource, part string) (documents []string) {
	ids := []string{identity.FullAWSAccess.ID}
	if target != nil {
		ids = decode[[]string](target, part)
	}

	for _, id := range ids {
		switch {
		case id != identity.FullAWSAccess.ID:
			documents = append(documents, j.guardrails[id])
		case part == sqlstore.SCPsPart:
			documents = append(documents, identity.FullAWSAccess.Document)
		}
	}
	return documents
}

// guardrailChanges ignores new and deleted guardrails, because targetChanges judges their attachments.
func (j *judge) guardrailChanges(before, after *sqlstore.Resource) []string {
	tightened := after != nil && restricts(before.Part("policy"), after.Part("policy"))
	return when(tightened && j.attached[before.Name], "tightened")
}
