package doctor

import (
	"slices"
	"strings"

	"keyward/internal/diagnosis"
)

// collapseAdvice removes the advice that every new installation gets, and returns a summary of it.
// A report without installation checks is unchanged, because its reader cannot use --production.
func collapseAdvice(r diagnosis.Report) (_ diagnosis.Report, summary string) {
	if !slices.ContainsFunc(r.Installation, func(c diagnosis.Check) bool { return c.Name == diagnosis.CheckStart }) {
		return r, ""
	}
	return removeAdvice(r)
}

func removeAdvice(r diagnosis.Report) (_ diagnosis.Report, summary string) {
	var forInstallation, forClusters []diagnosis.Check
	forInstallation, r.Installation = partition(r.Installation, isAdvice)
	forClusters, r.Clusters = partition(r.Clusters, isAdvice)

	skipped := 0
	r.KeyStores = slices.Clone(r.KeyStores)
	for i, k := range r.KeyStores {
		if len(k.Findings) == 0 { // otherwise an admin login may reveal the cause
			r.KeyStores[i].Unknown = slices.DeleteFunc(slices.Clone(k.Unknown), lacksOnlyLogin)
			skipped += len(k.Unknown) - len(r.KeyStores[i].Unknown)
		}
	}

	var parts []string
	if n := len(forInstallation) + len(forClusters); n > 0 {
		parts = append(parts, count(n, "recommendation"))
	}
	if skipped > 0 {
		parts = append(parts, count(skipped, "skipped check"))
	}
	return r, strings.Join(parts, " and ")
}

func isAdvice(c diagnosis.Check) bool {
	names := []string{diagnosis.CheckSeal, diagnosis.CheckNightly, diagnosis.CheckAdmins}
	return c.Label == diagnosis.LabelRemark && slices.Contains(names, c.Name)
}

// lacksOnlyLogin does not match if the audit log suggests that there is orphaned key material.
func lacksOnlyLogin(u diagnosis.Unknown) bool {
	return u.Optional && u.Code == diagnosis.CodeNoLogin
}
