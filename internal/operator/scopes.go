package operator

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/api/xks"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/keystore"
	"keyward/internal/services/keystore/connection"
)

// Scopes finds the accounts and Regions that are in use.
type Scopes interface {
	// KeyCounts has an entry for each scope with keys, key stores, clusters or cluster backups.
	KeyCounts(ctx context.Context) (map[arn.Scope]int64, error)
	// CalledRegions returns up to limit Regions in which an account has made cryptographic calls.
	CalledRegions(ctx context.Context, account string, limit int) ([]string, error)
}

// ListScopesInput asks for the accounts and Regions that are in use. With the ID of a key or a key store,
// it asks only for those that have it. The result then has only their Account and Region.
type ListScopesInput struct {
	KeyId            *string
	CustomKeyStoreId *string
}

// ListScopesOutput is sorted by account and Region.
type ListScopesOutput struct {
	Scopes []Scope
	// Account is the caller's. Without AllAccounts, Scopes has no other.
	Account     string
	AllAccounts bool
	// Omissions says what is missing, apart from the other accounts that a team must not see.
	Omissions []string
	// CountsMissing is set if FailedCalls may be too low.
	CountsMissing bool
}

// Scope has the stored states and counts of an account and Region. Nothing in it was tested for this call.
type Scope struct {
	Account, AccountName, Region string
	AccountIsClosed              bool

	Keys, KeyStores   int64
	UnusableKeyStores []UnusableKeyStore
	// FailedCalls counts the cryptographic calls that failed in diagnosis.FailureWindow, for any reason.
	FailedCalls int64
}

// UnusableKeyStore is a key store with keys that cannot be used.
type UnusableKeyStore struct {
	Id, Name string
	Problem  string // continues a sentence that begins with the key store, such as "is DISCONNECTED"
}

const (
	// maxRegions keeps one account from making the list endless, because callers can invent Regions.
	maxRegions = 64
	// failureCountTime keeps a slow audit log from hiding the states of key stores.
	failureCountTime = 5 * time.Second
)

// scopeActions reveal as much about a Region as its Scope does.
var scopeActions = []string{"kms:DescribeCustomKeyStores", "kms:ListKeys", "cloudtrail:LookupEvents"}

// scopeList is a call of ListScopes.
type scopeList struct {
	*DoctorService
	call   *operation.Call
	scopes map[arn.Scope]*Scope
	out    ListScopesOutput
}

func (s *DoctorService) listScopes(
	ctx context.Context, c *operation.Call, in *ListScopesInput,
) (*ListScopesOutput, error) {
	l := &scopeList{DoctorService: s, call: c, scopes: make(map[arn.Scope]*Scope)}
	l.out = ListScopesOutput{
		Scopes:      []Scope{},
		Account:     c.Caller.Account,
		AllAccounts: s.mayUse(c, operation.Resource{ARN: "*"}),
	}
	if s.inFirstAccount(c) && !l.out.AllAccounts {
		l.omit("other accounts: this requires the installation-wide permission keyward:ListScopes")
	}

	var err error
	switch {
	case in.KeyId != nil:
		err = l.findKey(ctx, *in.KeyId)
	case in.CustomKeyStoreId != nil:
		err = l.findKeyStore(ctx, *in.CustomKeyStoreId)
	default:
		err = l.addAll(ctx)
	}

	for _, scope := range slices.SortedFunc(maps.Keys(l.scopes), compareScopes) {
		l.out.Scopes = append(l.out.Scopes, *l.scopes[scope])
	}
	return &l.out, err
}

func compareScopes(a, b arn.Scope) int {
	return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Region, b.Region))
}

func (l *scopeList) omit(what string) {
	if !slices.Contains(l.out.Omissions, what) {
		l.out.Omissions = append(l.out.Omissions, what)
	}
}

func (l *scopeList) seesAccount(account string) bool {
	return l.out.AllAccounts || account == l.call.Caller.Account
}

// entry returns the entry of a scope, and adds it if necessary. It returns nil if the caller may not
// see the scope.
func (l *scopeList) entry(scope arn.Scope) *Scope {
	if !l.seesAccount(scope.Account) {
		return nil
	}
	if !l.out.AllAccounts && !l.mayRead(scope.Region) {
		l.omit("Regions in which you lack the doctor's permissions")
		return nil
	}

	if l.scopes[scope] == nil {
		l.scopes[scope] = &Scope{Account: scope.Account, Region: scope.Region}
	}
	return l.scopes[scope]
}

func (l *scopeList) mayRead(region string) bool {
	regional := *l.call
	regional.Scope.Region = region

	return !slices.ContainsFunc(scopeActions, func(action string) bool {
		request := regional.RequestFor(operation.Resource{ARN: "*", Action: action})
		return !policy.Evaluate(&request).Allowed
	})
}

func (l *scopeList) findKey(ctx context.Context, id string) error {
	found, err := l.Keys.Access.Store.WithID(ctx, id)
	if errors.Is(err, fault.ErrDamaged) && !l.out.AllAccounts {
		return nil // an error would reveal another account's key
	}

	for _, k := range found {
		l.entry(k.Scope)
	}
	return err
}

func (l *scopeList) findKeyStore(ctx context.Context, id string) error {
	stores, err := l.groups.HSMs.Records.KeyStores().AllKeyStores(ctx)

	for _, store := range stores {
		if store.ID == id {
			l.entry(store.Scope)
		}
	}
	for _, record := range fault.Corrupted(err) {
		if record.ID() == id {
			l.entry(scopeOfRecord(record))
		}
	}
	return fault.UnlessNoProof(err)
}

func scopeOfRecord(r fault.Record) arn.Scope { return arn.Scope{Account: r.Key[0], Region: r.Key[1]} }

func (l *scopeList) addAll(ctx context.Context) error {
	if err := l.addKeyStores(ctx); err != nil {
		return err
	}
	if err := l.addKeys(ctx); err != nil {
		return err
	}

	accounts, err := l.groups.People.Identity.Accounts(ctx)
	if err != nil {
		return err
	}
	names := make(map[string]string)
	for _, account := range accounts {
		if l.seesAccount(account.ID) {
			names[account.ID] = account.Name
		}
	}
	l.limitRegions()

	if err := l.addFailures(ctx, slices.Collect(maps.Keys(names))); err != nil {
		l.Log.Warn("counting the failed calls of accounts and Regions failed", "error", err)
		l.out.CountsMissing = true
		l.omit("failing requests: their counts could not be read; see the server log")
	}

	guardrails, err := l.groups.People.Identity.Guardrails(ctx)
	for _, scope := range l.scopes {
		scope.AccountName = names[scope.Account]
		scope.AccountIsClosed = guardrails.IsClosed(scope.Account)
	}
	return err
}

func (l *scopeList) addKeys(ctx context.Context) error {
	counts, err := l.Scopes.KeyCounts(ctx)

	for scope, keys := range counts {
		if entry := l.entry(scope); entry != nil {
			entry.Keys = keys
		}
	}
	return err
}

func (l *scopeList) addKeyStores(ctx context.Context) error {
	add := func(scope arn.Scope, store UnusableKeyStore) {
		entry := l.entry(scope)
		if entry == nil {
			return
		}

		entry.KeyStores++
		if store.Problem != "" {
			entry.UnusableKeyStores = append(entry.UnusableKeyStores, store)
		}
	}

	stores, err := l.groups.HSMs.Records.KeyStores().AllKeyStores(ctx)
	for _, store := range stores {
		add(store.Scope, UnusableKeyStore{store.ID, store.Name, l.statusOf(store).problem()})
	}
	for _, record := range fault.Corrupted(err) {
		add(scopeOfRecord(record), UnusableKeyStore{Id: record.ID(), Problem: "has a corrupted record"})
	}
	return fault.UnlessNoProof(err)
}

// limitRegions keeps the Regions of each account that have the most to lose.
func (l *scopeList) limitRegions() {
	byImportance := slices.SortedFunc(maps.Keys(l.scopes), func(a, b arn.Scope) int {
		x, y := l.scopes[a], l.scopes[b]
		return cmp.Or(
			cmp.Compare(len(y.UnusableKeyStores), len(x.UnusableKeyStores)),
			cmp.Compare(y.KeyStores, x.KeyStores),
			cmp.Compare(y.Keys, x.Keys),
			compareScopes(a, b),
		)
	})

	kept := make(map[string]int)
	for _, scope := range byImportance {
		if kept[scope.Account]++; kept[scope.Account] > maxRegions {
			delete(l.scopes, scope)
			l.omit("some Regions of account " + scope.Account + ": it uses too many")
		}
	}
}

// addFailures also covers Regions without resources, because a restore may have removed their only key.
func (l *scopeList) addFailures(ctx context.Context, accounts []string) error {
	ctx, cancel := context.WithTimeout(ctx, failureCountTime)
	defer cancel()

	trail := l.groups.Trail.Trail
	if err := trail.CatchUp(ctx); err != nil {
		return err
	}

	candidates := slices.Collect(maps.Keys(l.scopes))
	for _, account := range accounts {
		regions, err := l.Scopes.CalledRegions(ctx, account, maxRegions)
		if err != nil {
			return err
		}

		for _, region := range regions {
			if scope := (arn.Scope{Account: account, Region: region}); l.scopes[scope] == nil {
				candidates = append(candidates, scope)
			}
		}
	}

	now := l.Clock.Now()
	first, last := cloudtrail.MinuteOf(now.Add(-diagnosis.FailureWindow)), cloudtrail.MinuteOf(now)
	for _, scope := range candidates {
		failures, err := trail.FailuresBetween(ctx, scope, first, last)
		if err != nil {
			return err
		}
		if failures == nil {
			continue
		}

		if entry := l.entry(scope); entry != nil {
			entry.FailedCalls = failures.Count
		}
	}
	return nil
}

// storeStatus is what this process knows about a key store without calling its HSMs or its proxy.
type storeStatus struct {
	*keystore.Record
	reachableHsms int
	managers      []xks.KeyManager
	replacedKeys  int
}

func (s *DoctorService) statusOf(store *keystore.Record) storeStatus {
	stores := s.groups.HSMs.Stores
	usage, _ := stores.Usage(store.Scope, store.ID)
	_, managers := stores.ProxyCondition(store.ID)

	return storeStatus{store, usage.Hsms, managers, stores.ReplacedKeys(store.ID)}
}

// problem returns UnusableKeyStore.Problem, or "". It has the conditions of the alerts in docs/alerts.yml.
func (s storeStatus) problem() string {
	available := slices.ContainsFunc(s.managers, func(m xks.KeyManager) bool { return m.Status != xks.Unavailable })

	switch {
	case s.State == connection.Failed:
		return "is FAILED with " + string(s.ErrorCode)
	case s.State != connection.Connected:
		return "is " + string(s.State)
	case s.Proxy == nil && s.reachableHsms == 0:
		return "cannot reach any HSM"
	case s.Proxy != nil && !available:
		return "has no healthy proxy"
	case s.replacedKeys > 0:
		return "has external keys that were replaced"
	default:
		return ""
	}
}
