// Package diagnosis finds the causes of failing custom key stores. It follows AWS's guide "Troubleshooting a custom key store". It is
// pure: Diagnose turns Facts into a Report. Package gather reads the facts.
//
// The catalogue (catalogue.go) lists everything that can be found. Each row has a function that looks for it in the facts and
// returns the evidence and what a repair needs. A Trouble (trouble.go) also says how to cause it. The steps of a repair are planned
// from the needs of all findings together (repair.go), so that one disconnect and one connect are enough for several.
//
// Failed calls of clients are judged in failures.go and reported in clients.go. cutoffs.go has those that fail because of an access key or
// alias. acts.go names who caused a finding on purpose. endings.go lists end dates, and lastones.go last admins and approvers.
//
// External key stores have no cluster. Their findings, links and repairs are in external.go and proxyfaults.go.
//
// A repair may delete something only if a fact proves that it is not needed. A fact that the caller may not read proves nothing. Messages are
// matched as text only where AWS's interfaces have nothing else, such as errors that share a code.
package diagnosis

import "slices"

// Diagnose examines each key store.
func Diagnose(f Facts) Report {
	r := Report{KeyStores: []KeyStore{}, Clusters: f.lastOnes(), Warnings: f.anchorWarnings()}
	for n := range f.Stores {
		r.KeyStores = append(r.KeyStores, examine(&chain{Store: &f.Stores[n], Facts: &f}))
	}
	r.Clients = examineClients(&f, r.KeyStores)
	r.examineClusters(&f)
	r.Clusters = LinkManuals(r.Clusters)
	r.KeyStores = append(r.KeyStores, f.corruptedStores()...)
	for _, part := range r.Parts() {
		for n, s := range part.Repair {
			part.Repair[n].Fixable = len(s.Calls) > 0 && !s.Deletes || s.replacesHSMs()
		}
	}

	r.ReportedEndings = append(r.findingEndings(), f.anchorEndings()...)
	r.Account = f.Scope.Account
	r.Region = f.Scope.Region
	r.AfterRestore = f.restoreAdvice()
	r.Unchecked = slices.Concat(f.unseenHistory(), f.unseenAccessKeys(), f.Skipped)
	r.Overloaded = len(f.Overloads) > 0
	r.Status = r.OverallStatus()
	return r
}

// chain is a key store with everything that it depends on.
type chain struct {
	*Store
	*Facts
}

func examine(c *chain) KeyStore {
	k := KeyStore{
		Id: c.id(), Name: c.name(), ConnectionState: string(c.Entry.ConnectionState), ConnectionErrorCode: string(c.Entry.ConnectionErrorCode),
		Findings: []Finding{}, Repair: []Step{}, Environment: c.Environment,
	}
	unfiltered := c.findAll()
	found := rootCauses(unfiltered)
	k.Unknown = c.unknown()
	var all needs
	for _, f := range found {
		k.Findings = append(k.Findings, f.finding(c))
		if !c.KeepAll || len(f.needs.orphans) == 0 {
			all.add(f.needs)
		}
	}
	k.Links = c.links(found)
	c.markAffected(k.Links)
	labelUnchecked(k.Links, unfiltered)
	p := all.plan(c)
	if len(c.Records.CorruptedKeyStoreIds) == 0 { // a cluster that looks unused may serve a corrupted store
		p.tidyClusters()
	}
	k.Repair, k.Reached = append(k.Repair, p.planned...), p.reached
	return k.withCorruptedRecords(c.Records.Of(k.Id))
}

// look returns what the rows of the catalogue find, without what others explain.
func (c *chain) look() []found { return rootCauses(c.findAll()) }

func (c *chain) findAll() []found {
	var all []found
	catalogue := Catalogue
	if c.external() {
		all, catalogue = c.proxyFindings(), externalCatalogue
	} else if c.storeless() {
		catalogue = keyCatalogue
	}
	for _, k := range catalogue {
		if k.look == nil {
			continue
		}
		for _, f := range k.look(c) {
			f.kind, f.needs.broken = k, k.Severity == SeverityBroken
			all = append(all, f)
		}
	}
	return all
}

// rootCauses omits the findings that follow from others.
func rootCauses(all []found) []found {
	return slices.DeleteFunc(slices.Clone(all), func(f found) bool {
		return slices.ContainsFunc(all, func(other found) bool { return other.explains(f) })
	})
}

// explains reports whether another finding follows from this one. A key may fail because of any fault of its key store.
func (f found) explains(other found) bool {
	if other.kind.ID == callsFailID {
		return f.kind.Severity == SeverityBroken && !ownCause(f.kind.ID)
	}
	if other.kind.ID == CodeUnresponsiveHsm {
		return f.kind.Link == LinkHsms && f.kind.Severity == SeverityBroken ||
			slices.Contains([]string{"machine-fault", "machine-away", "hsm-degraded", CodeStalledHsm}, f.kind.ID)
	}
	if other.kind.ID == keyFailsID && f.kind.Link != LinkKey && f.kind.Link != LinkKeys {
		return f.kind.Severity == SeverityBroken || slices.Contains(f.kind.explains, "keys-fail")
	}
	return slices.Contains(f.kind.explains, other.kind.ID)
}
