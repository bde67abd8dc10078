package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"keyward/internal/base/terminal"
)

// namedRecords limits the records that a repair names.
const namedRecords = 5

// checkProofs returns the checks about the proofs of records. Advice changes no exit status, because the owner chooses when to follow it.
func (f InstallationFacts) checkProofs() (all []Check) {
	var bad []string
	for _, p := range f.Processes {
		bad = append(bad, p.BadRecords...)
		if p.AcceptsOlderData && !f.NotAdopted {
			all = append(all, Check{
				Name: CheckProofs, Node: p.Node, State: StateUnknown, Optional: true, Label: LabelRemark,
				Text: "after a restart, this node would accept a database dump that predates integrity protection, " +
					"even if the dump had been tampered with",
				Repair: []Step{{Purpose: "Start each node with --require-proofs."}},
			})
		}
	}
	if f.NotAdopted {
		all = append(all, Check{
			Name: CheckProofs, State: StateUnknown, Optional: true, Label: LabelRemark,
			Text: "integrity protection is not enabled, so keyward cannot detect database tampering",
			Repair: []Step{{
				Purpose: "If you trust the current database contents, enable integrity protection.",
				Command: "keyward admin rotate-root-key --enable-integrity",
			}},
		})
	}
	if slices.Sort(bad); len(bad) > 0 {
		all = append(all, f.checkBadRecords(slices.Compact(bad)))
	}
	return all
}

// checkBadRecords names the records only in its repair, because the text becomes a warning for all accounts.
func (f InstallationFacts) checkBadRecords(bad []string) Check {
	names := strings.Join(bad[:min(len(bad), namedRecords)], "; ")
	if len(bad) > namedRecords {
		names += fmt.Sprintf("; and at least %d more", len(bad)-namedRecords)
	}
	return Check{
		Name: CheckProofs, State: StateAtRisk,
		Text: "Some database records failed their integrity check: they are corrupted, or were modified outside keyward. " +
			"Requests that depend on them fail.",
		Repair: []Step{{
			Purpose: "Review these records, and then accept or remove them: " + terminal.Visible(names) + ".", Cost: asOwner,
			Command: f.command(slices.Concat([]string{"records", "check"}, f.sealFlag())...),
		}},
	}
}
