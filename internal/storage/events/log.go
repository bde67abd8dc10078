package events

import (
	"context"
	"database/sql"

	"keyward/internal/api/audit"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/kms/keys"
)

// Log keeps events until they are packed into the trail. The events of changes are in the database, in the transaction of their
// change.
type Log interface {
	// Record implements audit.Recorder, for calls that change nothing.
	audit.Recorder
	// AddToChange adds an event to the transaction of its change.
	AddToChange(ctx context.Context, tx *sql.Tx, e *audit.Event) error
	// Waiting does what cloudtrail.Store.Waiting describes.
	Waiting(ctx context.Context, yield func(lines []byte) bool) (upTo cloudtrail.Mark, more bool, err error)
	// Pack removes events that Waiting has yielded. It calls store, which must call remove in the transaction that adds the events'
	// segments, and save the returned last uses of keys in the same transaction. remove returns fault.ErrConflict if another node has
	// removed some of the events. store must also save the known last uses, in that transaction or before it.
	Pack(mark cloudtrail.Mark, store func(known LastUses, remove Remove) error) error
	// AwaitDelivery waits briefly until the events in a node's outage directory have reached the database.
	AwaitDelivery(ctx context.Context) error
	// LastUse returns the last use of a key that no Pack has saved, or the zero value. It includes all calls answered before, except
	// those in an outage directory.
	LastUse(ctx context.Context, key audit.Use) (keys.LastUse, error)
	// Size returns roughly how many bytes of events wait to be packed.
	Size() int64
	// Close writes the remaining events.
	Close() error
}

// Remove removes packed events in a transaction, and returns the last uses of keys that belong to them.
type Remove func(ctx context.Context, tx *sql.Tx) (LastUses, error)
