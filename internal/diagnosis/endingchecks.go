package diagnosis

import (
	"fmt"

	"keyward/internal/base/terminal"
)

// CheckEnding is the name of the checks of EndingChecks.
const CheckEnding = "ending"

// shownEndings limits the warnings of one kind.
const shownEndings = 5

// EndingChecks returns a check for each warning that the report lacks. With whole, it returns one for every entry.
func (r Report) EndingChecks(endings []Ending, whole bool) (all []Check) {
	type group struct {
		kind string
		used bool // so that unused keys cannot crowd out recently used ones
	}
	counts := make(map[group]int)

	for _, e := range endings {
		g := group{e.Kind, e.LastUsed != nil}
		if !whole {
			if e.State == StateWell || r.mentions(e) {
				continue
			}
			counts[g]++
		}

		if counts[g] <= shownEndings {
			all = append(all, e.check())
		} else if counts[g] == shownEndings+1 {
			all = append(all, remark(CheckEnding, "for more "+e.Kind+" entries, run keyward doctor --expirations"))
		}
	}
	return all
}

func (e Ending) check() Check {
	c := well(CheckEnding, e.Sentence())
	switch {
	case e.LastUsed != nil:
		c = e.usedKeyDeletion()
	case e.State == LabelRemark:
		c = remark(CheckEnding, e.Sentence()+" "+e.Advice)
	case e.State == StateAtRisk:
		c = atRisk(CheckEnding, e.Sentence(), Step{Purpose: e.Advice})
	}

	c.Node = e.Node
	c.Ending = &e
	return c
}

// usedKeyDeletion does not affect the exit status, because the deletion may be intended.
func (e Ending) usedKeyDeletion() Check {
	c := remark(CheckEnding, fmt.Sprintf("%s will be deleted on %s, but was used as recently as %s. %s",
		KeyWithAlias(e.KeyId, e.KeyAlias), date(e.End), date(*e.LastUsed), e.Fails))

	c.Repair = []Step{{
		Purpose: e.Advice,
		Command: terminal.Command("aws", "kms", "cancel-key-deletion", "--key-id", e.KeyId) + " && " +
			terminal.Command("aws", "kms", "enable-key", "--key-id", e.KeyId),
	}}
	return c
}
