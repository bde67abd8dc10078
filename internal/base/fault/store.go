package fault

import (
	"errors"
	"fmt"
)

// Errors that stores return. Services turn them into the exceptions of their API.
var (
	// ErrNotFound is returned if the record does not exist.
	ErrNotFound = errors.New("store: no such record")
	// ErrExists is returned if a record with the same identity exists. Nothing was written.
	ErrExists = errors.New("store: record exists already")
	// ErrConflict is returned if the record has changed since the caller read it. Nothing was written; the caller has
	// to read the record again and repeat its checks.
	ErrConflict = errors.New("store: record was changed meanwhile")
	// ErrDamaged is returned if a list has a record that cannot be decoded. Repeating the read does not help.
	ErrDamaged = errors.New("store: record is corrupted")
	// ErrNoProof is returned for a record that keyward has not written in this form. It is neither a missing record nor an outage.
	ErrNoProof = fmt.Errorf("%w, or was changed by another program", ErrDamaged)
)

// ErrUpgradeUnfinished rejects a request that the nodes of the last release could not follow.
var ErrUpgradeUnfinished = New("ConflictException", "The request was rejected because a rolling upgrade "+
	"is not finished. Upgrade or stop the nodes that keyward doctor lists, and try again.")

// UnlessNoProof returns nil for ErrNoProof, and other errors unchanged. It is for work that can go on without the record.
func UnlessNoProof(err error) error {
	if errors.Is(err, ErrNoProof) {
		return nil
	}
	return err
}
