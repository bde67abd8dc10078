package keys

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/base/memory"
)

// The caches have a part of the process's memory, or as much as 200,000 keys need.
const (
	cachedPercent = 35
	cachedBytes   = 256 << 20
)

// Approximate sizes in bytes.
const (
	entryShare    = 200     // an entry of a cache with its key
	snapshotShare = 900     // a Snapshot without its policy, tags and description
	grantShare    = 512     // one grant
	aliasShare    = 64 + 48 // the name of an alias
	handleShare   = 16 + 32 // an account or a grantee in a list
)

// Snapshot is a key with precomputed values for cryptographic operations. It is shared and never modified.
type Snapshot struct {
	*Key
	ARN      string               // Key.ARN()
	identity string               // Key.Identity()
	Compiled *policy.Policy       // Key.Policy
	shared   *shared              // with other keys
	Header   Header               // header of ciphertexts under the current material
	others   []Header             // headers for Key.Others
	mark     atomic.Pointer[mark] // mark of header, see Marker.current
	// family describes the related multi-Region keys; nil for a single-Region key.
	family *types.MultiRegionConfiguration
}

// Prepare returns the snapshot of k. For a multi-Region key, family must hold k and its related keys.
func (all *Records) Prepare(k *Key, family []*Key) (*Snapshot, error) {
	s := &Snapshot{Key: k, ARN: k.ARN(), others: make([]Header, len(k.Others)), family: configuration(k, family)}
	s.identity = s.ARN
	if k.MultiRegion() {
		s.identity = k.Identity()
	}
	k.ID = s.ARN[len(s.ARN)-len(k.ID):] // shares memory
	var err error
	s.shared, err = all.pool.adopt(k)
	if err != nil {
		return nil, fmt.Errorf("kms: denying access to %s, because its policy is invalid: %w", s.ARN, err)
	}
	s.Compiled = s.shared.compiled
	s.Header, err = headerOf(k, &k.Material)
	if err != nil {
		return nil, err
	}
	for i := range k.Others {
		if s.others[i], err = headerOf(k, &k.Others[i]); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// MaterialOf returns the material that a ciphertext's header names, or nil if the key does not have it. s may be nil.
func (s *Snapshot) MaterialOf(h *Header) *MaterialRecord {
	if s == nil {
		return nil
	}
	if h.names(&s.Header) {
		return &s.Material
	}
	for i := range s.others {
		if h.names(&s.others[i]) {
			return &s.Others[i]
		}
	}
	return nil
}

// Ref identifies the key.
func (k *Key) Ref() KeyRef { return KeyRef{k.Scope, k.ID} }

// GrantsTo identifies the key's grants to a principal.
func (k *Key) GrantsTo(handle string) GrantRef { return GrantRef{k.Ref(), k.Created, handle} }

// weight returns the size without what the key has in common with others.
func (s *Snapshot) weight() int64 {
	w := entryShare + snapshotShare + len(s.Description)
	for i := range s.Others {
		w += len(s.Others[i].Wrapped) + headerSize + 256
	}
	for _, t := range s.Tags {
		w += len(*t.TagKey) + len(*t.TagValue) + 64
	}
	return int64(w)
}

// KeyRef identifies a key.
type KeyRef struct {
	Scope arn.Scope
	ID    string
}

// inAnyAccount identifies the keys that have the same ID and Region.
func (k KeyRef) inAnyAccount() KeyRef {
	k.Scope.Account = ""
	return k
}

// AliasRef identifies an alias.
type AliasRef struct {
	Scope arn.Scope
	Name  string
}

// GrantRef identifies the grants of a key to a principal, given by its handle. A deleted multi-Region key can be
// created again with the same ID, but without its grants. The creation time distinguishes the two.
type GrantRef struct {
	key     KeyRef
	born    time.Time
	grantee string
}

// ofKey identifies all grants of the key.
func (g GrantRef) ofKey() GrantRef {
	g.grantee = ""
	return g
}

// Records caches keys, aliases and grants. All changes must go through it, so that it can invalidate its entries.
type Records struct {
	store   Store
	stores  KeyStores
	now     Clock
	keys    *Cache[KeyRef, *Snapshot]
	aliases *Cache[AliasRef, string]
	labels  *Cache[KeyRef, []string] // names of a key's aliases
	// owners has the accounts that have a key, by KeyRef.inAnyAccount. There are several only if operators gave their keys the same ID.
	owners   *Cache[KeyRef, []string]
	grants   *Cache[GrantRef, []policy.Grant]
	grantees *Cache[KeyRef, grantees] // empty without a preloader
	// holders has the grantees that calls have read, by GrantRef.ofKey. Each change of a grant removes its key's entry.
	holders *Cache[GrantRef, grantees]
	budget  *Budget
	pool    *pool
	// preloader is nil unless the node has a grace for outages of the database.
	preloader *Preloader
}

// NewRecords returns the records of a store.
func NewRecords(store Store, stores KeyStores, now Clock) *Records {
	budget := NewBudget(memory.Part(cachedPercent, cachedBytes))
	all := &Records{
		store:    store,
		stores:   stores,
		now:      now,
		keys:     NewCache[KeyRef](budget, (*Snapshot).weight),
		aliases:  NewCache[AliasRef](budget, func(string) int64 { return entryShare + aliasShare }),
		owners:   NewCache[KeyRef](budget, func([]string) int64 { return entryShare }),
		labels:   NewCache[KeyRef](budget, func(names []string) int64 { return int64(entryShare + aliasShare*len(names)) }),
		grants:   NewCache[GrantRef](budget, func(all []policy.Grant) int64 { return int64(entryShare + grantShare*len(all)) }),
		grantees: NewCache[KeyRef](budget, grantees.weight),
		holders:  NewCache[GrantRef](budget, grantees.weight),
		budget:   budget,
		pool:     newPool(),
	}
	all.keys.hold = func(s *Snapshot, by int64) int64 { return s.shared.hold(by) }
	return all
}

// lastKnown returns err, the failure of a read. With a preloader, it prefers the value from before a change that is running or has
// failed. Otherwise a change that is tried at the beginning of an outage would make its key unusable until the end. If the change has
// committed after all, the next poll removes the value, as for a change of another node.
func lastKnown[K comparable, V any](s *Records, c *Cache[K, V], k K, err error) (none V, _ error) {
	if v, ok := c.peek(k); ok && s.preloader != nil && !errors.Is(err, fault.ErrNotFound) && !errors.Is(err, fault.ErrNoProof) {
		return v, nil
	}
	return none, err
}

// Key returns a key or fault.ErrNotFound.
func (s *Records) Key(ctx context.Context, ref KeyRef) (*Snapshot, error) {
	found, generation, ok := s.keys.Get(ref)
	if ok {
		return found, nil
	}
	k, family, err := s.read(ctx, ref)
	if err != nil {
		return lastKnown(s, s.keys, ref, err)
	}
	read, err := s.Prepare(k, family)
	if err != nil {
		return nil, err
	}
	s.keys.Put(read.Ref(), read, generation)
	return read, nil
}

// read reads a key. A multi-Region key is read together with its family in one transaction.
func (s *Records) read(ctx context.Context, ref KeyRef) (*Key, []*Key, error) {
	if !strings.HasPrefix(ref.ID, MultiRegionPrefix) {
		k, err := s.store.Key(ctx, ref.Scope, ref.ID)
		return k, nil, err
	}
	family, err := s.store.Related(ctx, ref.Scope.Account, ref.ID)
	if err != nil {
		return nil, nil, err
	}
	for _, k := range family {
		if k.Scope == ref.Scope {
			return k, family, nil
		}
	}
	return nil, nil, fault.ErrNotFound
}

// CiphertextKey returns the key of a ciphertext by its ID. It prefers the key in scope to one of another account in the
// Region. It returns fault.ErrNotFound if neither exists.
func (s *Records) CiphertextKey(ctx context.Context, scope arn.Scope, id string) (*Snapshot, error) {
	own := KeyRef{scope, id}
	if k, _, ok := s.keys.Get(own); ok {
		return k, nil
	}
	owners, _, known := s.owners.Get(own.inAnyAccount())
	if !known {
		k, err := s.Key(ctx, own)
		if err == nil {
			return k, nil
		}
		if errors.Is(err, fault.ErrNotFound) {
			owners, err = s.readOwners(ctx, own.inAnyAccount())
		}
		if err != nil {
			if owners, err = lastKnown(s, s.owners, own.inAnyAccount(), err); err != nil {
				return nil, err
			}
		}
	}
	if !slices.Contains(owners, scope.Account) {
		scope.Account = owners[0]
	}
	return s.Key(ctx, KeyRef{scope, id})
}

// readOwners returns the accounts that have a key, or fault.ErrNotFound.
func (s *Records) readOwners(ctx context.Context, ref KeyRef) ([]string, error) {
	_, generation, _ := s.owners.Get(ref)
	found, err := s.store.WithID(ctx, ref.ID)
	if err != nil {
		return nil, err
	}
	owners := accountsIn(ref.Scope.Region, found)
	if len(owners) == 0 {
		return nil, fault.ErrNotFound
	}
	s.owners.Put(ref, owners, generation)
	return owners, nil
}

// accountsIn returns the accounts of the keys in a Region.
func accountsIn(region string, keys []*Key) (accounts []string) {
	for _, k := range keys {
		if k.Scope.Region == region {
			accounts = append(accounts, k.Scope.Account)
		}
	}
	return accounts
}

// AliasTarget returns the ID of the key that an alias points to, or fault.ErrNotFound.
func (s *Records) AliasTarget(ctx context.Context, ref AliasRef) (string, error) {
	id, generation, ok := s.aliases.Get(ref)
	if ok {
		return id, nil
	}
	a, err := s.store.Alias(ctx, ref.Scope, ref.Name)
	if err != nil {
		return lastKnown(s, s.aliases, ref, err)
	}
	s.aliases.Put(ref, a.KeyID, generation)
	return a.KeyID, nil
}

// AllAliases and AllGrants are larger than any number of aliases or grants of a key.
const (
	AllAliases = 1 << 20
	AllGrants  = 1 << 30
)

// AliasesOf returns the names of a key's aliases. The caller must not modify the list.
func (s *Records) AliasesOf(ctx context.Context, ref KeyRef) ([]string, error) {
	names, generation, ok := s.labels.Get(ref)
	if ok {
		return names, nil
	}
	aliases, err := s.store.Aliases(ctx, ref.Scope, ref.ID, "", AllAliases)
	if err != nil {
		return lastKnown(s, s.labels, ref, err)
	}
	for i := range aliases {
		names = append(names, aliases[i].Name)
	}
	s.labels.Put(ref, names, generation)
	return names, nil
}

// GrantsOf returns the grants of a key to a principal. The caller must not modify the list. Most keys have few grantees or none. All other
// principals, such as each new session of a role, need neither a query nor an entry in the cache.
func (s *Records) GrantsOf(ctx context.Context, ref GrantRef) ([]policy.Grant, error) {
	if s.preloader != nil {
		if listed, _, _ := s.grantees.Get(ref.key); listed.excludes(ref.grantee) {
			return nil, nil
		}
	}
	holders, holdersGeneration, known := s.holders.Get(ref.ofKey())
	if holders.excludes(ref.grantee) {
		return nil, nil
	}
	all, generation, ok := s.grants.Get(ref)
	if ok {
		return all, nil
	}
	var err error
	if !known {
		if holders, err = s.readHolders(ctx, ref.key); err != nil {
			return lastKnown(s, s.grants, ref, err)
		}
		s.holders.Put(ref.ofKey(), holders, holdersGeneration)
		if holders.excludes(ref.grantee) {
			return nil, nil
		}
	}
	if all, err = s.readGrants(ctx, ref); err != nil {
		return lastKnown(s, s.grants, ref, err)
	}
	s.grants.Put(ref, all, generation)
	return all, nil
}

// fewGrants is the number of grants up to which readHolders returns a complete list.
const fewGrants = 16

func (s *Records) readHolders(ctx context.Context, key KeyRef) (g grantees, _ error) {
	found, err := s.store.Grants(ctx, key.Scope, key.ID, GrantFilter{}, fewGrants+1)
	if err != nil || len(found) > fewGrants {
		return g, err
	}
	for i := range found {
		g.handles = append(g.handles, found[i].Grantee.Handle())
	}
	slices.Sort(g.handles)
	g.complete = true
	return g, nil
}

func (s *Records) readGrants(ctx context.Context, ref GrantRef) (all []policy.Grant, _ error) {
	found, err := s.store.Grants(ctx, ref.key.Scope, ref.key.ID, GrantFilter{Grantee: ref.grantee}, AllGrants)
	if err != nil {
		return nil, err
	}
	for i := range found {
		all = append(all, found[i].PolicyGrant())
	}
	return all, nil
}
