package diagnosis

import (
	"cmp"
	"slices"

	"keyward/internal/base/arn"
)

// CheckScopes is the name of the check that lists the accounts and Regions in use.
const CheckScopes = "accounts"

// ScopeSummary has the stored states and counts of an account and Region outside the report.
type ScopeSummary struct {
	Account           string             `json:"account"`
	Region            string             `json:"region"`
	UnusableKeyStores []UnusableKeyStore `json:"unusableKeyStores,omitempty"`
	FailedCalls       int64              `json:"failedCalls,omitempty"` // during the FailureWindow

	// Status counts towards the report's. It is empty if nothing fails, or if the operator chose another scope.
	Status string `json:"status,omitempty"`
}

// UnusableKeyStore is a key store with keys that cannot be used.
type UnusableKeyStore struct {
	Id      string `json:"id"`
	Name    string `json:"name"`
	Problem string `json:"problem"`
}

// Fails reports whether the scope deserves a diagnosis of its own.
func (s ScopeSummary) Fails() bool {
	return s.Status != StateWell && (len(s.UnusableKeyStores) > 0 || s.FailedCalls > 0)
}

// Judge returns the Status of a failing scope, given its own diagnosis. An unusable key store is an
// outage even if the operator may not examine it, but failed calls may all have been rightly rejected.
func (s ScopeSummary) Judge(examined Report) string {
	switch {
	case examined.Error == "":
		return examined.Status
	case len(s.UnusableKeyStores) > 0:
		return StateBroken
	default:
		return LabelUnchecked
	}
}

// BelongsTo reports whether an expiration counts towards the status of an account and Region.
func (e Ending) BelongsTo(scope arn.Scope) bool {
	return e.Account == scope.Account && cmp.Or(e.Region, scope.Region) == scope.Region
}

// Survey is the result of `keyward doctor --all`. Its Report has what belongs to no account and Region,
// and the status of the whole.
type Survey struct {
	Report
	Scopes []Report `json:"scopes"`
}

// OverallStatus returns the most serious status of the installation and all its scopes.
func (s Survey) OverallStatus() string {
	seen := []string{s.Report.OverallStatus()}
	for _, scope := range s.Scopes {
		seen = append(seen, scope.OverallStatus())
	}

	for _, status := range []string{StateBroken, StateAtRisk, StateUnknown} {
		if slices.Contains(seen, status) {
			return status
		}
	}
	return StateWell
}
