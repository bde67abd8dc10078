package diagnosis

import "slices"

// OverallStatus returns the value for Report.Status, from which the doctor derives its exit status.
// Notes and optional checks do not affect it.
func (r Report) OverallStatus() string {
	seen := map[string]bool{StateUnknown: r.Error != ""}

	for _, check := range slices.Concat(r.Installation, r.Clusters) {
		if check.State == StateAtRisk {
			seen[StateAtRisk] = true
		} else if check.State != StateWell && !check.Optional {
			seen[StateUnknown] = true
		}
	}

	for _, part := range r.Parts() {
		for _, finding := range part.Findings {
			seen[finding.Severity] = true
		}

		changing := slices.ContainsFunc(part.Links, func(l Link) bool { return l.State == StateBusy })
		incomplete := slices.ContainsFunc(part.Unknown, func(u Unknown) bool { return !u.Optional })
		if changing || incomplete {
			seen[StateUnknown] = true
		}
	}

	for _, other := range r.OtherScopes {
		seen[other.Status] = true
	}

	for _, status := range []string{StateBroken, StateAtRisk, StateUnknown} {
		if seen[status] {
			return status
		}
	}
	return StateWell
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
