//go:build long

package nodes

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/smithy-go"
	"github.com/jackc/pgx/v5"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// distant has two nodes. A proxy is between the second one and the database, and lets no announcement through.
type distant struct {
	*testing.T
	database string
	near     *keywardtest.Installation
	far      *keywardtest.Installation
	reads    *readCounter // of the far node
	// cut stops all data between the far node and the database, until mend is called.
	cut, mend func()
}

// TestDistantNode changes keys at one node and uses them at another one, which finds changes only by polling.
func TestDistantNode(t *testing.T) {
	d := &distant{T: t, database: postgrestest.Database(t, ""), reads: &readCounter{tables: map[string]bool{}}}
	proxy := postgrestest.NewProxy(t, d.database, func(sent []byte) ([]byte, postgrestest.Fate) {
		d.reads.see(sent)
		return bytes.ReplaceAll(sent, []byte("LISTEN keyward"), []byte("LISTEN nothing")), postgrestest.Deliver
	})
	nodes := keywardtest.NodesAt(t, []string{d.database, proxy.URL}, keywardtest.Options{})
	d.near, d.far, d.cut, d.mend = nodes[0], nodes[1], proxy.Cut, proxy.Mend
	for name, test := range map[string]func(*distant){
		"without announcements": (*distant).disable, "out of order": (*distant).outOfOrder, "console": (*distant).console,
		"descriptions": (*distant).describe, "flood": (*distant).flood, "cut off": (*distant).cutOff,
	} {
		t.Run(name, func(t *testing.T) {
			of := *d
			of.T = t
			test(&of)
		})
	}
}

// key makes a key and uses it at the far node, which caches it.
func (d *distant) key() (id string, use permission) {
	d.Helper()
	made, err := d.near.KMS().CreateKey(d.Context(), &kms.CreateKeyInput{})
	if err != nil {
		d.Fatal(err)
	}
	id = *made.KeyMetadata.KeyId
	use = permission{use: encrypt(d.T, d.near.Config().Credentials, id)}
	if _, refusal := use.try(d.T, d.far); refusal != nil {
		d.Fatal(refusal)
	}
	return id, use
}

func (d *distant) disableKey(id string) {
	d.Helper()
	if _, err := d.near.KMS().DisableKey(d.Context(), &kms.DisableKeyInput{KeyId: &id}); err != nil {
		d.Fatal(err)
	}
}

func (d *distant) disable() {
	for range *rounds {
		id, use := d.key()
		d.disableKey(id)
		use.awaitRefusal(d.T, d.far, time.Now())
	}
}

// describe shows a change at the far node as soon as the near one has answered.
func (d *distant) describe() {
	id, _ := d.key()
	d.disableKey(id)
	shown, err := kms.NewFromConfig(d.far.DrillConfig()).DescribeKey(d.Context(), &kms.DescribeKeyInput{KeyId: &id})
	if err != nil || shown.KeyMetadata.Enabled {
		d.Errorf("the far node shows an enabled key, %v", err)
	}
}

// outOfOrder deletes a key in a transaction that is older than changes which commit before it.
func (d *distant) outOfOrder() {
	id, use := d.key()
	conn, err := pgx.Connect(d.Context(), d.database)
	if err != nil {
		d.Fatal(err)
	}
	defer func() { _ = conn.Close(context.Background()) }()
	tx, err := conn.Begin(d.Context())
	if err != nil {
		d.Fatal(err)
	}
	for _, statement := range []string{
		`INSERT INTO change_log (kind, ref) SELECT 'key', account || '/' || region || '/' || id FROM kms_key WHERE id = $1`,
		`DELETE FROM kms_key WHERE id = $1`,
	} {
		if _, err := tx.Exec(d.Context(), statement, id); err != nil {
			d.Fatal(err)
		}
	}
	later, laterUse := d.key()
	d.disableKey(later)
	laterUse.awaitRefusal(d.T, d.far, time.Now())
	if _, refusal := use.try(d.T, d.far); refusal != nil {
		d.Errorf("before the commit: %v", refusal)
	}
	if err := tx.Commit(d.Context()); err != nil {
		d.Fatal(err)
	}
	use.awaitRefusal(d.T, d.far, time.Now())
}

// console reads the stream of changes of the far node while the near one disables a key. The stream must count the change before the far node
// refuses the key.
func (d *distant) console() {
	id, use := d.key()
	ctx, cancel := context.WithTimeout(d.Context(), time.Minute)
	defer cancel()
	d.far.Await("the changes before to arrive", func() bool {
		next, end := d.changes(ctx)
		defer end()
		return next().Quiet > 1000
	})
	next, end := d.changes(ctx)
	defer end()
	first := next()
	d.disableKey(id)
	use.awaitRefusal(d.T, d.far, time.Now())
	current, endCurrent := d.changes(ctx)
	defer endCurrent()
	if current().Changes.Keys == first.Changes.Keys {
		d.Fatal("the node refuses the key, but its stream has not counted the change")
	}
	for next().Changes.Keys == first.Changes.Keys { // the stream that was open
	}
}

// change is a message of the console's stream.
type change struct {
	Changes struct{ Keys int }
	Quiet   int // milliseconds since the last change
}

// changes opens the far node's stream.
func (d *distant) changes(ctx context.Context) (next func() change, end func()) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, d.far.Endpoint+"/console/changes", nil)
	if err != nil {
		d.Fatal(err)
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		d.Fatal(err)
	}
	lines := bufio.NewScanner(response.Body)
	return func() (c change) {
		for lines.Scan() {
			if message, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				if err := json.Unmarshal([]byte(message), &c); err != nil {
					d.Fatal(err)
				}
				return c
			}
		}
		d.Fatalf("the stream ended: %v", lines.Err())
		return c
	}, func() { _ = response.Body.Close() }
}

// flood sends calls that are refused. They may cost the database at most 50 reads a second.
func (d *distant) flood() {
	id, use := d.key()
	d.disableKey(id)
	use.awaitRefusal(d.T, d.far, time.Now())
	const duration = 3 * time.Second
	var calls atomic.Int64
	before, began := d.reads.count(), time.Now()
	var clients sync.WaitGroup
	for range 16 {
		clients.Go(func() {
			use := encrypt(d.T, d.near.Config().Credentials, id)
			for time.Since(began) < duration {
				if use(d.far) == nil {
					d.Error("a disabled key works")
					return
				}
				calls.Add(1)
			}
		})
	}
	clients.Wait()
	n := d.reads.count() - before
	d.Logf("%d reads for %d refused calls in %v", n, calls.Load(), time.Since(began))
	if n == 0 || n > 50*int(time.Since(began).Seconds()+1) {
		d.Errorf("%d reads in %v", n, time.Since(began))
	}
}

// cutOff cuts the far node off from the database. It must not use its caches for long, and must not use old ones afterwards.
func (d *distant) cutOff() {
	id, use := d.key()
	d.cut()
	cut := time.Now()
	last := cut
	for time.Since(cut) < 5*bound {
		began := time.Now()
		if err := use.use(d.far); err == nil {
			last = began
		} else if f := (smithy.APIError)(nil); !errors.As(err, &f) || !strings.Contains(f.ErrorCode(), "DependencyTimeout") && f.ErrorCode() != "KMSInternalException" {
			d.Errorf("while it was cut off: %v", err)
		}
	}
	if last.Sub(cut) > bound {
		d.Errorf("the node served for %v", last.Sub(cut))
	}
	d.Logf("the node served for %v", last.Sub(cut))
	response, err := http.Get(d.far.Endpoint + "/readyz")
	if err != nil {
		d.Fatal(err)
	}
	if err := response.Body.Close(); err != nil || response.StatusCode != http.StatusServiceUnavailable {
		d.Errorf("/readyz: %s, %v", response.Status, err)
	}
	d.disableKey(id)
	d.mend()
	d.far.Await("the node to answer", func() bool {
		err := use.use(d.far)
		if err == nil {
			d.Fatal("a key works that was disabled meanwhile")
		}
		return strings.Contains(err.Error(), "DisabledException")
	})
}
