// Package life has the operations that create, import, rotate, replicate, disable and delete keys.
//
// Key.Due is the time of a key's next automatic change: rotation, expiry of imported material, the end of a transient state, or deletion.
// Service.Run carries these changes out (due.go). Related multi-Region keys are separate records that change together
// (keys.Records.ChangeFamily). Service.Return brings keys back from a backup, as Selection.Merge decides.
package life

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/material"
)

// Service has the operations that begin, change and end the life of keys. Run must run for its background work.
type Service struct {
	Access   *access.Service
	Records  *keys.Records
	Store    keys.Store
	Material material.Stores
	Requests *access.RequestQuotas // nil means no limit
	Now      keys.Clock
	// Horizon returns the time up to which keys and material may be destroyed. It is before Now while the clock may be wrong (held.go).
	Horizon func(context.Context) time.Time
	// WaitFrom returns the start of a waiting period. It is after Now while this node's clock may be behind.
	WaitFrom func(context.Context) (time.Time, error)
	Log      *slog.Logger
	// Settle is how long keys stay Creating or Updating. With zero, the state ends immediately.
	Settle time.Duration
	// MaxKeys, TagsPerKey and OnDemandRotations are resource quotas.
	MaxKeys, TagsPerKey, OnDemandRotations int
	// LocalStackTags lets callers of CreateKey choose the ID and the material with LocalStack's tags.
	LocalStackTags bool
	// Woken signals Run to search for due keys. It needs capacity 1.
	Woken       chan struct{}
	catching    sync.Mutex // held by CatchUp
	ignoredTags sync.Once  // warns that LocalStackTags is not set
}
