//go:build long

package postgres

import (
	"bytes"
	"testing"

	"keyward/internal/storage/postgrestest"
)

// commit is part of the message that commits a transaction.
const commit = "commit\x00"

// through returns the URL of a database behind a proxy, which calls next for the fate of each message that contains mark.
func through(t *testing.T, database, mark string, next func() postgrestest.Fate) string {
	t.Helper()
	return postgrestest.NewProxy(t, database, func(sent []byte) ([]byte, postgrestest.Fate) {
		if !bytes.Contains(sent, []byte(mark)) {
			return sent, postgrestest.Deliver
		}
		return sent, next()
	}).URL
}
