package diagnosis

import (
	"cmp"
	"slices"
)

// OverallStatus returns the value for Report.Status, from which the doctor derives its exit status.
// Notes and optional checks do not affect it.
func (r Report) OverallStatus() string {
	reasons := r.reasons()

	for _, status := range []string{StateBroken, StateAtRisk, StateUnknown} {
		if len(reasons[status]) > 0 {
			return status
		}
	}
	return StateWell
}

// Reasons returns a sentence for each part of the report that has a status other than StateWell.
func (r Report) Reasons(status string) []string { return r.reasons()[status] }

func (r Report) reasons() map[string][]string {
	all := make(map[string][]string)
	add := func(status, text string) { all[status] = append(all[status], text) }

	if r.Error != "" {
		add(StateUnknown, r.Error)
	}

	for _, check := range slices.Concat(r.Installation, r.Clusters) {
		if check.State == StateAtRisk {
			add(StateAtRisk, check.Text)
		} else if check.State != StateWell && !check.Optional {
			add(StateUnknown, check.Text)
		}
	}

	for _, part := range r.Parts() {
		subject := ""
		if part.Id != "" {
			subject = "Key store " + cmp.Or(part.Name, part.Id) + ": "
		}

		for _, finding := range part.Findings {
			add(finding.Severity, subject+finding.Sentence)
		}
		for _, link := range part.Links {
			if link.State == StateBusy {
				add(StateUnknown, subject+link.Text)
			}
		}
		for _, unknown := range part.Unknown {
			if !unknown.Optional {
				add(StateUnknown, subject+unknown.Why)
			}
		}
	}

	for _, other := range r.OtherScopes {
		add(other.Status, "Account "+other.Account+", Region "+other.Region)
	}

	delete(all, StateWell)
	return all
}

// WithError returns the report of a diagnosis that failed. It keeps any checks that name the cause.
func (r Report) WithError(err error) Report {
	r.KeyStores = []KeyStore{}
	r.Error = err.Error()
	r.Status = StateUnknown
	return r
}

// Skipped returns an entry for Report.Unchecked.
func Skipped(link, what, reason string) Unknown {
	return Unknown{Link: link, Why: what + ": " + reason, Optional: true}
}
