package keys

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/fault"
)

// grantPage is the largest number of grants that one query reads.
const grantPage = 5000

// loadIDs loads the keys with these IDs, and skips those with damaged records. all is set if the IDs are a page of LoadAll.
func (p *Preloader) loadIDs(ctx context.Context, ids []string, all bool) error {
	switch err := p.loadPage(ctx, ids, all); {
	case !errors.Is(err, fault.ErrDamaged):
		return err
	case len(ids) == 1:
		p.logDamaged(ids[0], err)
		return nil
	}
	if err := p.loadIDs(ctx, ids[:len(ids)/2], all); err != nil {
		return err
	}
	return p.loadIDs(ctx, ids[len(ids)/2:], all)
}

func (p *Preloader) logDamaged(id string, err error) {
	p.log.Error("a key with a damaged record is not loaded for an outage of the database", "key", id, "error", err)
}

// loadPage needs three queries, unless the keys have many grants.
func (p *Preloader) loadPage(ctx context.Context, ids []string, all bool) error {
	s := p.records
	fill := fillers{s.keys.filler(), s.owners.filler(), s.aliases.filler(), s.labels.filler()}
	read, err := s.store.WithIDs(ctx, ids)
	if err != nil {
		return err
	}
	aliases, err := s.store.AliasesOfIDs(ctx, ids)
	if err != nil {
		return err
	}
	names, byID := make(map[KeyRef][]string), make(map[string][]*Key)
	for _, a := range aliases {
		ref := KeyRef{a.Scope, a.KeyID}
		names[ref] = append(names[ref], a.Name)
	}
	for _, k := range read {
		byID[k.ID] = append(byID[k.ID], k)
	}
	var needGrants []*Snapshot
	for _, k := range read {
		ref := KeyRef{k.Scope, k.ID}
		if all && !p.hasRoomFor(ref) {
			continue
		}
		family := slices.DeleteFunc(slices.Clone(byID[k.ID]), func(other *Key) bool {
			return other.Scope.Account != k.Scope.Account || !other.MultiRegion()
		})
		prepared, err := s.Prepare(k, family)
		if err != nil {
			p.logDamaged(k.ID, err)
			continue
		}
		if !fill.store(prepared, accountsIn(k.Scope.Region, byID[k.ID]), names[ref]) {
			p.noteKey(ref)
		}
		if g, _ := s.grantees.peek(ref); all || !g.complete || !g.born.Equal(k.Created) {
			needGrants = append(needGrants, prepared)
		}
	}
	return p.loadGrants(ctx, needGrants)
}

// hasRoomFor reports whether LoadAll may store a key. A new one must not displace others, which may be in use. The reserve is for the
// grants of a page.
func (p *Preloader) hasRoomFor(ref KeyRef) bool {
	budget := p.records.budget
	if _, cached := p.records.keys.peek(ref); cached || budget.free() > budget.limit/largest {
		return true
	}
	budget.exceeded.Store(true)
	return false
}

// fillers has the results of Cache.filler.
type fillers struct {
	key     func(KeyRef, *Snapshot) bool
	owners  func(KeyRef, []string) bool
	alias   func(AliasRef, string) bool
	aliases func(KeyRef, []string) bool
}

// store stores a key with its aliases. It returns false if they must be read again.
func (f fillers) store(k *Snapshot, owners, aliases []string) bool {
	ok := f.key(k.Ref(), k)
	ok = f.owners(k.Ref().inAnyAccount(), owners) && ok
	for _, name := range aliases {
		ok = f.alias(AliasRef{k.Scope, name}, k.ID) && ok
	}
	return f.aliases(k.Ref(), aliases) && ok
}

// loadGrants loads all grants of keys.
func (p *Preloader) loadGrants(ctx context.Context, keys []*Snapshot) error {
	if len(keys) == 0 {
		return nil
	}
	s := p.records
	each(keys, s.beginGrantees)
	fill := s.grants.filler()
	read, err := p.readGrants(ctx, keys)
	if err != nil {
		return err
	}
	for _, k := range keys {
		grants := read[k.Ref()]
		listed, ok := s.completeGrantees(k, slices.Collect(maps.Keys(grants)))
		if !ok && !p.TooSmall() {
			p.noteKey(k.Ref())
		}
		for _, handle := range listed {
			if ref := k.GrantsTo(handle); grants[handle] == nil || !fill(ref, grants[handle]) {
				p.noteGrants(ref)
			}
		}
	}
	return nil
}

// grantTable has grants by key and grantee.
type grantTable map[KeyRef]map[string][]policy.Grant

func (t grantTable) add(all []Grant) {
	for i := range all {
		g := &all[i]
		ref, handle := KeyRef{g.Scope, g.KeyID}, g.Grantee.Handle()
		if t[ref] == nil {
			t[ref] = make(map[string][]policy.Grant)
		}
		t[ref][handle] = append(t[ref][handle], g.PolicyGrant())
	}
}

// readGrants reads the grants of keys with one query if they are few, and otherwise page by page for each key.
func (p *Preloader) readGrants(ctx context.Context, keys []*Snapshot) (grantTable, error) {
	store, table := p.records.store, make(grantTable)
	ids := operation.Each(keys, func(k *Snapshot) string { return k.ID })
	page, err := store.GrantsOfIDs(ctx, ids, grantPage)
	if err != nil || len(page) < grantPage {
		slices.SortFunc(page, func(a, b Grant) int { return strings.Compare(a.ID, b.ID) }) // like Store.Grants
		table.add(page)
		return table, err
	}
	for _, k := range keys {
		for f := (GrantFilter{}); ; f.After = page[len(page)-1].ID {
			if page, err = store.Grants(ctx, k.Scope, k.ID, f, grantPage); err != nil {
				return nil, err
			}
			if table.add(page); len(page) < grantPage {
				break
			}
		}
	}
	return table, nil
}

// loadGrantee loads the grants of a key to one principal.
func (p *Preloader) loadGrantee(ctx context.Context, ref GrantRef) error {
	s := p.records
	fill := s.grants.filler()
	_, generation, _ := s.grants.Get(ref)
	grants, err := s.readGrants(ctx, ref)
	switch {
	case errors.Is(err, fault.ErrDamaged):
		p.logDamaged(ref.key.ID, err)
	case err != nil:
		return err
	case len(grants) > 0 && fill(ref, grants):
	case len(grants) == 0 && s.dropGrantee(ref, generation):
		s.grants.Forget(ref)
	default:
		p.noteGrants(ref)
	}
	return nil
}
