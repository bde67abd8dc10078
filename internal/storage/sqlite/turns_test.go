package sqlite

import (
	"database/sql"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"keyward/internal/api/operation"
)

func TestAccountsTakeTurnsWithChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := open(t, filepath.Join(t.TempDir(), "keyward.db"), true)
		proceed := make(chan struct{})
		var order []string

		var all sync.WaitGroup
		for _, account := range append(slices.Repeat([]string{"busy"}, 100), "quiet", "quiet") {
			ctx := operation.Detach(t.Context())
			operation.SetOwner(ctx, operation.Owner{Account: account})

			all.Go(func() {
				err := db.Change(ctx, nil, func(*sql.Tx) error {
					<-proceed
					order = append(order, account)
					return nil
				})
				if err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		close(proceed)
		all.Wait()

		if slices.Contains(order[4:], "quiet") {
			t.Errorf("the order is %s", order)
		}
	})
}
