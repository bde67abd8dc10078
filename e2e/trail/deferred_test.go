//go:build long

package trail

import (
	"database/sql"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

func TestBackupHasDeferredEvents(t *testing.T) {
	t.Parallel()
	url, restoredURL := postgrestest.Database(t, ""), postgrestest.Database(t, "")
	node := keywardtest.Nodes(t, url, 1, keywardtest.Options{})[0]
	u := newKeyUser(t, node, must.Get(sql.Open("pgx", url)))

	u.useUntilDeferred(node)
	node.Shell(t.TempDir(), `set -e
		umask 077
		echo 'the passphrase of this backup' >passphrase
		flags="--passphrase-file passphrase --seal-key $SEAL_KEY"
		keyward admin backup --to all.kwb --database "$DATABASE" $flags
		keyward admin restore all.kwb --database '`+restoredURL+`' $flags`, "")

	must.Do(t, u.db.Close())
	u.db = must.Get(sql.Open("pgx", restoredURL))
	restored := node.Join(restoredURL, keywardtest.Options{})
	restored.Await("the events to be indexed", func() bool { return !u.deferred() })
	u.check(restored)
}

// keyUser uses enough keys at a time that indexing is deferred.
type keyUser struct {
	t           *testing.T
	db          *sql.DB
	keys        []string
	rounds      int
	lastRequest string
}

func newKeyUser(t *testing.T, i *keywardtest.Installation, db *sql.DB) *keyUser {
	u := &keyUser{t: t, db: db}
	t.Cleanup(func() { must.Do(t, u.db.Close()) })

	for range 60 {
		u.keys = append(u.keys, createKey(t, i))
	}
	return u
}

func (u *keyUser) lastKey() *string { return &u.keys[len(u.keys)-1] }

func (u *keyUser) number(query string) (n int) {
	must.Do(u.t, u.db.QueryRow(query).Scan(&n))
	return n
}

func (u *keyUser) deferred() bool {
	return u.number(`SELECT count(*) FROM trail_segment WHERE indexed = 0`) > 0
}

// use encrypts with each key, and packs the events with a lookup.
func (u *keyUser) use(i *keywardtest.Installation) {
	client := i.KMS()
	for _, key := range u.keys {
		out := must.Get(client.Encrypt(u.t.Context(), &kms.EncryptInput{KeyId: &key, Plaintext: []byte{1}}))
		u.lastRequest, _ = middleware.GetRequestIDMetadata(out.ResultMetadata)
	}
	u.rounds++
	u.checkLookup(i)
}

func (u *keyUser) useUntilDeferred(i *keywardtest.Installation) {
	i.Await("deferred events", func() bool {
		u.use(i)
		return u.deferred()
	})
}

// check requires that no events are deferred.
func (u *keyUser) check(i *keywardtest.Installation) {
	u.t.Helper()
	u.checkLastUse(i)
	u.checkLookup(i)

	for _, table := range []string{"kms_key_use", "trail_minute"} {
		if got, want := u.number(`SELECT sum(succeeded) FROM `+table), u.rounds*len(u.keys); got != want {
			u.t.Errorf("%s has %d calls, want %d", table, got, want)
		}
	}
}

func (u *keyUser) checkLastUse(i *keywardtest.Installation) {
	u.t.Helper()
	out := must.Get(i.KMS().GetKeyLastUsage(u.t.Context(), &kms.GetKeyLastUsageInput{KeyId: u.lastKey()}))
	if got := aws.ToString(out.KeyLastUsage.KmsRequestId); got != u.lastRequest {
		u.t.Errorf("the last use is request %q, want %q", got, u.lastRequest)
	}
}

func (u *keyUser) checkLookup(i *keywardtest.Installation) {
	u.t.Helper()
	client := cloudtrail.NewFromConfig(i.Config(), func(o *cloudtrail.Options) {
		o.Retryer = retry.AddWithMaxAttempts(retry.NewStandard(), 10) // two lookups per second are allowed
	})
	out := must.Get(client.LookupEvents(u.t.Context(), &cloudtrail.LookupEventsInput{
		LookupAttributes: []types.LookupAttribute{{AttributeKey: "ResourceName", AttributeValue: u.lastKey()}},
	}))

	found := 0
	for _, e := range out.Events {
		if *e.EventName == "Encrypt" {
			found++
		}
	}
	if found != u.rounds {
		u.t.Errorf("found %d of the key's %d events", found, u.rounds)
	}
}
