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
				Text:   "a restart would accept a dump from before the records were adopted, which anybody can edit",
				Repair: []Step{{Purpose: "Start each node with --require-proofs."}},
			})
		}
	}
	if f.NotAdopted {
		all = append(all, Check{
			Name: CheckProofs, State: StateUnknown, Optional: true, Label: LabelRemark,
			Text: "keyward cannot tell whether others have written to its database",
			Repair: []Step{{
				Purpose: "When you trust the present records, let keyward prove them and refuse all others.",
				Cost:    "Earlier releases cannot open the installation afterwards.", Command: "keyward admin rotate-root-key --adopt",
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
		Text: "Some records are damaged, or another program has written them. Calls that need them fail.",
		Repair: []Step{{
			Purpose: "Read these records, and then accept or remove them: " + terminal.Visible(names) + ".", Cost: asOwner,
			Command: f.command(slices.Concat([]string{"records", "check"}, f.sealFlag())...),
		}},
	}
}
