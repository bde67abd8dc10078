package diagnosis

import "strings"

// CheckRollout exists only while a rolling upgrade is unfinished.
const CheckRollout = "rollout"

// Rollout describes an unfinished rolling upgrade.
type Rollout struct {
	// Older has the nodes of older releases that may still serve. It is empty for up to a minute
	// after the last one has left.
	Older []OlderNode
}

// OlderNode is a node of an older release.
type OlderNode struct {
	Name    string
	Release string
}

// check is a remark, because every rolling upgrade passes through this state.
func (r Rollout) check() Check {
	state := "the rolling upgrade finishes within a minute."
	if len(r.Older) > 0 {
		var nodes []string
		for _, n := range r.Older {
			nodes = append(nodes, n.Name+" runs "+n.Release)
		}
		state = "the rolling upgrade is not finished: " + strings.Join(nodes, ", ") + "."
	}

	return remark(CheckRollout, state+" Until then, new formats and features stay off, and only "+
		"upgraded hosts can make backups. Also upgrade any stopped node, such as that of a disaster "+
		"recovery site, because older versions cannot start afterwards.")
}
