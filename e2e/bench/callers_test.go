//go:build long

package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/services/identity"
)

// addCallers replaces the target's caller by users who may encrypt, each with an access key. It stops the installation to insert all in one
// transaction.
func (t *target) addCallers(b *testing.B, n int) {
	b.Helper()
	t.Stop()
	t.callers = nil
	err := changeFolder(b, t.Data, func(data *installation.Installation) {
		users := identity.New(identity.Config{Store: data.DB.Identity(), Sealer: data.Root, Now: time.Now})
		err := users.Change(b.Context(), nil, func(tx identity.Tx) error {
			for i := range n {
				user := &identity.Entity{
					Account: account, Kind: identity.User, Name: fmt.Sprint("caller-", i), ID: identity.NewID(identity.UserPrefix), Path: "/", Created: time.Now(),
					Inline: []identity.Inline{{Name: "use", Document: usePolicy}},
				}
				if err := tx.InsertEntity(user); err != nil {
					return err
				}
				plain := identity.NewSecret()
				k, err := users.InsertAccessKey(tx, account, user.ID, identity.NewID(identity.KeyPrefix), plain)
				if err != nil {
					return err
				}
				t.callers = append(t.callers, aws.Credentials{AccessKeyID: k.AccessKeyID, SecretAccessKey: string(plain.Expose())})
			}
			return nil
		})
		if err != nil {
			b.Fatal(err)
		}
	})
	if err != nil {
		b.Fatal(err)
	}
	t.Up()
	t.pids = processes(t.Installation)
}

// BenchmarkCallers compares the CPU time of Encrypt for 10, 100 and 1,000 callers, who call in turn.
// The budget is 1.3 times the CPU time with 10 callers.
func BenchmarkCallers(b *testing.B) {
	t := startTarget(b, keywardtest.Options{Args: []string{"--empty"}}, false)
	t.addCallers(b, 1000)
	var sides []*side
	for _, n := range []int{10, 100, 1000} {
		some := *t
		some.callers = t.callers[:n]
		sides = append(sides, some.side(b, fmt.Sprint(n, " callers"), 16, sides...))
	}
	compare(b, sides...)
}
