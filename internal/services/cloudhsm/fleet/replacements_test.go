//go:build long

package fleet

import (
	"context"
	"crypto/rand"
	"fmt"
	"math"
	mathrand "math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// maxOverlap is the longest time between the creation of a new HSM and the deletion of the one that it replaces.
const maxOverlap = 3 * time.Second

// TestReplacements replaces HSMs at random while clients create and use keys. Afterwards every HSM must be ACTIVE and
// every key usable. `make replacements` runs 100 replacements for each size of cluster.
func TestReplacements(t *testing.T) {
	sizes, count, seed := []int{2, 3}, 3, uint64(1)
	if given := os.Getenv("KEYWARD_REPLACEMENTS"); given != "" {
		var err error
		if count, err = strconv.Atoi(given); err != nil {
			t.Fatalf("KEYWARD_REPLACEMENTS: %v", err)
		}
		sizes, seed = []int{2, 3, 4, 6}, mathrand.Uint64()
	}
	for _, size := range sizes {
		t.Run(fmt.Sprintf("%d HSMs", size), func(t *testing.T) {
			t.Logf("seed %d", seed)
			replaceAtRandom(t, size, count, mathrand.New(mathrand.NewPCG(seed, 0)))
		})
	}
}

func replaceAtRandom(t *testing.T, size, count int, random *mathrand.Rand) {
	w := newInstallation(t, cloudhsm.Timing{Grace: time.Millisecond})
	zones := []string{"a", "b", "c", "a", "b", "c"}
	cluster, hsms := w.activeCluster(zones[:size]...)
	load := w.startLoad(cluster)
	for i := range count {
		old := random.IntN(len(hsms))
		created := w.createHsm(cluster, zones[random.IntN(len(zones))])
		overlap := time.Duration(math.Pow(random.Float64(), 3) * float64(maxOverlap)) // half of the values are below 0.4 s
		time.Sleep(overlap)
		w.deleteHsm(cluster, hsms[old])
		t.Logf("replacement %d: %s by %s after %v", i+1, hsms[old], created, overlap.Round(time.Millisecond))
		hsms[old] = created
		// The next replacement overlaps with this one, but the cluster does not grow without limit.
		w.await(cluster, "has few HSMs that are leaving", func(c types.Cluster) bool { return len(c.Hsms) <= size+1 })
	}
	w.await(cluster, "has exactly its new HSMs", active(hsms...))
	load.finish()
}

// load is a crypto user who creates and uses keys until finish is called.
type load struct {
	w         *installation
	client    *hsmclient.Cluster
	stop      context.CancelFunc
	work      sync.WaitGroup
	creations outcomes
	uses      outcomes

	mu      sync.Mutex // guards created
	created []string   // ids of keys whose creation was acknowledged
}

// outcomes counts calls of one kind.
type outcomes struct{ all, failed atomic.Int64 }

func (o *outcomes) String() string {
	return fmt.Sprintf("%d of %d failed", o.failed.Load(), o.all.Load())
}

func (w *installation) startLoad(cluster string) *load {
	w.Helper()
	w.createUser(w.asAdmin(cluster), "load")
	l := &load{w: w, client: w.client(cluster)}
	w.eventually("the crypto user can log in", func(ctx context.Context) error {
		_, err := l.client.Login(ctx, hsmclient.Credentials{User: "load", Role: hsmproto.RoleCryptoUser, Password: secret.FromString(password)})
		return err
	})
	var ctx context.Context
	ctx, l.stop = context.WithCancel(context.Background())
	l.work.Go(func() { l.every(ctx, 100*time.Millisecond, &l.creations, l.create) })
	l.work.Go(func() { l.every(ctx, 10*time.Millisecond, &l.uses, l.use) })
	w.Cleanup(l.stop)
	return l
}

func (l *load) every(ctx context.Context, pause time.Duration, seen *outcomes, call func(context.Context) error) {
	ticker := time.NewTicker(pause)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		seen.all.Add(1)
		if err := call(ctx); err != nil && ctx.Err() == nil {
			seen.failed.Add(1)
		}
	}
}

func (l *load) create(ctx context.Context) error {
	id := rand.Text()
	_, err := l.client.GenerateKey(ctx, hsmproto.GenerateKeyRequest{ID: []byte(id), Length: 32, Set: map[string]bool{"encrypt": true, "decrypt": true}})
	if err != nil {
		return err
	}
	l.mu.Lock()
	l.created = append(l.created, id)
	l.mu.Unlock()
	return nil
}

// use encrypts and decrypts with the newest key.
func (l *load) use(ctx context.Context) error {
	l.mu.Lock()
	created := l.created
	l.mu.Unlock()
	if len(created) == 0 {
		return nil
	}
	return l.roundTrip(ctx, created[len(created)-1])
}

func (l *load) roundTrip(ctx context.Context, id string) error {
	request := hsmproto.CryptRequest{ID: []byte(id), Mechanism: hsmproto.MechanismXAES256GCM, Data: []byte("text")}
	sealed, err := l.client.Encrypt(ctx, request)
	if err != nil {
		return err
	}
	request.Data = sealed
	opened, err := l.client.Decrypt(ctx, request)
	if err == nil && string(opened) != "text" {
		err = fmt.Errorf("key %s decrypts to %q", id, opened)
	}
	return err
}

// finish ends the load and checks every acknowledged key.
func (l *load) finish() {
	l.w.Helper()
	l.stop()
	l.work.Wait()
	for _, id := range l.created {
		l.w.eventually("key "+id+" is usable", func(ctx context.Context) error { return l.roundTrip(ctx, id) })
	}
	l.w.Logf("%d keys usable; creations: %v; uses: %v", len(l.created), &l.creations, &l.uses)
}
