package diagnosis

import (
	"slices"
	"strings"
	"time"
)

// CheckEnding is the name of the checks of EndingChecks.
const CheckEnding = "ending"

// shownEndings limits the warnings of one kind.
const shownEndings = 5

// EndingChecks returns a check for each warning that the report lacks. With whole, it returns one for every entry.
func (r Report) EndingChecks(endings []Ending, whole bool) (all []Check) {
	counts := map[string]int{}
	for _, e := range endings {
		if !whole {
			if e.State == StateWell || r.mentions(e) {
				continue
			}
			counts[e.Kind]++
		}
		c := well(CheckEnding, e.Sentence())
		switch {
		case counts[e.Kind] > shownEndings+1:
			continue
		case counts[e.Kind] > shownEndings:
			c = remark(CheckEnding, "keyward doctor --endings lists more of the kind "+e.Kind)
		case e.State == LabelRemark:
			c = remark(CheckEnding, e.Sentence()+" "+e.Advice)
		case e.State == StateAtRisk:
			c = atRisk(CheckEnding, e.Sentence(), Step{Purpose: e.Advice})
		}
		c.Node = e.Node
		all = append(all, c)
	}
	return all
}

// mentions reports whether a finding, a warning or a check has the entry's kind and date.
func (r Report) mentions(e Ending) bool {
	texts := slices.Clone(r.Warnings)
	for _, k := range r.Parts() {
		for _, f := range k.Findings {
			texts = append(texts, f.Sentence)
		}
	}
	for _, c := range r.Installation {
		texts = append(texts, c.Text)
	}
	said := EndingKinds[e.Kind].said
	return said != "" && slices.ContainsFunc(texts, func(text string) bool {
		return strings.Contains(text, said) && strings.Contains(text, e.End.UTC().Format(time.DateOnly))
	})
}
