package diagnosis

import "slices"

// skip marks a link that another fault kept from being checked.
func (l *Link) skip(reason string) {
	l.State = StateCutOff
	l.Label = LabelUnchecked
	l.Text = reason
}

// labelUnchecked labels the links whose state is unknown, and those that look healthy only because
// another finding suppresses theirs.
func labelUnchecked(links []Link, unfiltered []found) {
	for i := range links {
		link := &links[i]

		// Failed requests are a symptom of the whole key store, and say nothing about one link.
		suppressed := slices.ContainsFunc(unfiltered, func(f found) bool {
			return f.kind.Link == link.Name && f.kind.ID != "keys-fail"
		})

		switch {
		case link.State == StateUnknown:
			link.Label = LabelUnchecked
		case link.State == StateWell && suppressed:
			link.skip("repair the other faults first")
		}
	}
}

// skipReason explains why a link's facts were not read.
func (c *chain) skipReason() string {
	switch {
	case c.clusterGone():
		return "the cluster does not exist"
	case len(c.activeHsms()) == 0:
		return "the cluster has no active HSM"
	default:
		return "not reached"
	}
}
