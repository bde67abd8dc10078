package diagnosis

import (
	"fmt"
	"strings"

	"keyward/internal/base/terminal"
)

// CheckLost exists only if the last complete backup found KMS keys without their key material.
const CheckLost = "lost"

// AccountLoss counts the KMS keys of an account whose clusters are gone, or lack their key material.
// Its JSON is the stored form.
type AccountLoss struct {
	Account string   `json:"account"`
	Count   int      `json:"count"`
	Keys    []string `json:"keys"` // the ARNs of the first few
}

// checkLosses returns remarks, because a team's lost key must not stop a script that requires a
// healthy installation, such as an upgrade. The diagnosis of that account has the finding.
func (f InstallationFacts) checkLosses() (all []Check) {
	for _, loss := range f.Losses {
		names := terminal.Visible(strings.Join(loss.Keys, ", "))
		if more := loss.Count - len(loss.Keys); more > 0 {
			names += fmt.Sprintf(" and %d more", more)
		}

		c := remark(CheckLost, fmt.Sprintf("the last backup found that account %s has lost the key material of %s: %s",
			loss.Account, count(loss.Count, "KMS key"), names))
		c.Manual = CheckManuals[CheckLost]
		c.Repair = []Step{{
			Purpose: "Find out whether a cluster backup still has the key material. " +
				"If the keys are no longer needed, schedule their deletion.",
			Command: "keyward doctor --all",
		}}
		all = append(all, c)
	}
	return all
}
