package cloudtrail

import (
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/arn"
)

// KeyUse counts the calls of an operation with a KMS key by a principal on a day.
type KeyUse struct {
	KeyID     string `json:"keyId"`
	Day       int64  `json:"day"`       // since 1970
	Principal string `json:"principal"` // ARN: of the role for its sessions, and of the account for callers in other accounts
	Operation string `json:"operation"`
	Succeeded int64  `json:"succeeded"`
	Refused   int64  `json:"refused"`
	Last      int64  `json:"last"` // time of the last call, in milliseconds since 1970
}

// DayTotal sums up the uses of all keys of an account and Region on a day.
type DayTotal struct {
	Day                int64
	Keys               int64 // with a successful call
	Succeeded, Refused int64
}

const dayLength = int64(24 * time.Hour / time.Millisecond)

// DayOf returns the day of a time, as in KeyUse.
func DayOf(t time.Time) int64 { return t.UnixMilli() / dayLength }

// DayRange returns the first and the last millisecond of a day.
func DayRange(day int64) (first, last int64) { return day * dayLength, (day+1)*dayLength - 1 }

// useCounter counts the uses of the keys in a scope.
type useCounter struct {
	keys   string // what the ARNs of the scope's keys begin with
	counts []KeyUse
	places map[KeyUse]int // in counts, by a KeyUse without counts
	last   []int          // the places of the latest record
}

func newUseCounter(scope arn.Scope) useCounter {
	return useCounter{keys: scope.Key(""), places: make(map[KeyUse]int)}
}

// counted are the operations that count as uses, as for GetKeyLastUsage.
var counted = types.KeyLastUsageTrackingOperation("").Values()

// isUse reports whether a record is of a cryptographic call.
func (f *facts) isUse() bool {
	return f.eventSource == "kms.amazonaws.com" && slices.Contains(counted, types.KeyLastUsageTrackingOperation(f.eventName))
}

// add counts a record, whose time is in milliseconds since 1970. same is set if the previous record had the same caller, operation and keys.
func (c *useCounter) add(ms int64, f *facts, same bool) {
	if !same || len(c.last) > 0 && c.counts[c.last[0]].Day != ms/dayLength {
		c.last = c.find(ms/dayLength, f)
	}
	if f.errorCode == "DryRunOperationException" {
		return
	}
	for _, n := range c.last {
		use := &c.counts[n]
		if f.errorCode == "" {
			use.Succeeded++
		} else {
			use.Refused++
		}
		use.Last = max(use.Last, ms)
	}
}

// find returns the places of the counts to which a record belongs.
func (c *useCounter) find(day int64, f *facts) (all []int) {
	if !f.isUse() {
		return nil
	}
	for _, r := range f.resources {
		id, ok := strings.CutPrefix(r.ARN, c.keys)
		if !ok {
			continue
		}
		of := KeyUse{KeyID: id, Day: day, Principal: f.principal, Operation: f.eventName}
		n, known := c.places[of]
		if !known {
			n = len(c.counts)
			c.places[of], c.counts = n, append(c.counts, of)
		}
		all = append(all, n)
	}
	return all
}

// all returns the uses, except those with only dry runs.
func (c *useCounter) all() []KeyUse {
	return slices.DeleteFunc(slices.Clone(c.counts), func(use KeyUse) bool { return use.Last == 0 })
}
