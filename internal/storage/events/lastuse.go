package events

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	"keyward/internal/services/kms/keys"
)

// LastUses holds the last use of each key that a group of events names.
type LastUses map[audit.Use]keys.LastUse

// add adds the uses of a call that succeeded.
func (u *LastUses) add(e *audit.Event) {
	if len(e.Used) == 0 || e.ErrorCode != "" {
		return
	}
	if *u == nil {
		*u = LastUses{}
	}
	for _, key := range e.Used {
		if last, ok := (*u)[key]; ok && last.Time.After(e.Time) {
			continue // events can join a batch in another order than they were made
		}
		(*u)[key] = keys.LastUse{
			Operation: types.KeyLastUsageTrackingOperation(e.Name), Time: e.Time, EventID: e.IDFor(key.Scope.Account), RequestID: e.RequestID,
		}
	}
}

// storedUse is the stored form of one key's last use.
type storedUse struct {
	Account   string                              `json:"account"`
	Region    string                              `json:"region"`
	KeyID     string                              `json:"keyId"`
	Operation types.KeyLastUsageTrackingOperation `json:"operation"`
	Used      int64                               `json:"used"` // milliseconds since 1970
	EventID   string                              `json:"eventId"`
	RequestID string                              `json:"requestId"`
}

// UseList is a list of last uses.
type UseList []storedUse

// JSON returns an array without line feeds. Its objects have the members account, region, keyId, operation, used
// (milliseconds since 1970), eventId and requestId.
func (l UseList) JSON() ([]byte, error) { return json.Marshal(l, jsontext.AllowInvalidUTF8(true)) }

// JSON is UseList.JSON, in any order.
func (u LastUses) JSON() ([]byte, error) { return u.list().JSON() }

// Sorted returns the uses in the order of their table's primary key, so that successive ones share
// database pages, and nodes lock their rows in the same order.
func (u LastUses) Sorted() UseList {
	all := u.list()
	slices.SortFunc(all, func(a, b storedUse) int {
		return cmp.Or(
			strings.Compare(a.Account, b.Account),
			strings.Compare(a.Region, b.Region),
			strings.Compare(a.KeyID, b.KeyID),
		)
	})
	return all
}

func (u LastUses) list() UseList {
	all := make(UseList, 0, len(u))
	for key, last := range u {
		all = append(all, storedUse{
			key.Scope.Account, key.Scope.Region, key.KeyID, last.Operation, last.Time.UnixMilli(), last.EventID, last.RequestID,
		})
	}
	return all
}

func parseLastUses(text []byte) (LastUses, error) {
	var all []storedUse
	if err := json.Unmarshal(text, &all); err != nil {
		return nil, fmt.Errorf("reading the last uses of keys: %w", err)
	}
	u := LastUses{}
	for _, one := range all {
		key := audit.Use{Scope: arn.Scope{Account: one.Account, Region: one.Region}, KeyID: one.KeyID}
		u[key] = keys.LastUse{Operation: one.Operation, Time: time.UnixMilli(one.Used).UTC(), EventID: one.EventID, RequestID: one.RequestID}
	}
	return u, nil
}

// AddJSON adds uses that were recorded later, in the form that JSON returns.
func (u *LastUses) AddJSON(text []byte) error {
	later, err := parseLastUses(text)
	u.merge(later)
	return err
}

// merge adds uses that were recorded later.
func (u *LastUses) merge(later LastUses) {
	if *u == nil {
		*u = LastUses{}
	}
	for key, last := range later {
		if before, ok := (*u)[key]; !ok || !before.Time.After(last.Time) {
			(*u)[key] = last
		}
	}
}

// unsaved holds the last uses that are in the journal and not yet in the database.
type unsaved struct {
	packing sync.Mutex // held by save

	mu     sync.Mutex // guards the fields below
	uses   LastUses
	saving LastUses // older ones, while a transaction saves them
}

func (u *unsaved) add(later LastUses) {
	if len(later) == 0 {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.uses.merge(later)
}

// last returns the last use of a key, or the zero value.
func (u *unsaved) last(key audit.Use) keys.LastUse {
	u.mu.Lock()
	defer u.mu.Unlock()
	last, before := u.uses[key], u.saving[key]
	if before.Time.After(last.Time) {
		return before
	}
	return last
}

// save calls store with all uses.
func (u *unsaved) save(store func(LastUses) error) error {
	u.packing.Lock()
	defer u.packing.Unlock()
	u.mu.Lock()
	u.saving, u.uses = u.uses, nil
	saving := u.saving
	u.mu.Unlock()
	err := store(saving)
	u.mu.Lock()
	defer u.mu.Unlock()
	if err != nil {
		saving.merge(u.uses)
		u.uses = saving
	}
	u.saving = nil
	return err
}
