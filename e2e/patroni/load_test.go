//go:build long

package patroni

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/wait"
)

const (
	clients = 16
	// pace is the time between a client's uses of keys. It leaves the CPUs to Patroni and to other tests.
	pace = 100 * time.Millisecond
)

// load is clients that use keys and never retry, and an administrator who creates keys whenever the database allows it.
type load struct {
	t    *testing.T
	stop func()

	mu          sync.Mutex
	uses        [clients]int
	created     []string  // the keys whose creation was acknowledged
	lastCreated time.Time // when the newest was
	period      period
}

// period has the measurements since the last report.
type period struct {
	calls, failed  int
	longestWait    time.Duration // of a client for an answer
	withoutChanges time.Duration // the longest time between two created keys
}

func startLoad(t *testing.T, nodes []*keywardtest.Installation, keys []string) *load {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	l := &load{t: t, stop: func() { cancel(); running.Wait() }, lastCreated: time.Now()}
	t.Cleanup(l.stop)
	repeat := func(step func()) {
		running.Go(func() {
			for tick := time.Tick(pace); ctx.Err() == nil; <-tick {
				step()
			}
		})
	}
	for n := range clients {
		client := nodes[n%len(nodes)].KMS()
		repeat(func() { l.use(n, client, keys) })
	}
	administrator := nodes[0].KMS()
	repeat(func() { l.create(ctx, administrator) })
	return l
}

// use lets client n use the next key.
func (l *load) use(n int, client *kms.Client, keys []string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	kind := (n + l.uses[n]) % len(keys) // only this goroutine changes its count
	err := use(ctx, client, keys[kind], l.measure)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.uses[n]++
	if err != nil {
		if l.period.failed++; l.period.failed <= 5 {
			l.t.Errorf("%s, key %d at %s: %v", time.Now().Format(time.StampMilli), kind, *client.Options().BaseEndpoint, err)
		}
	}
}

// use generates a data key and decrypts it. It passes the duration of each call to measure.
func use(ctx context.Context, client *kms.Client, key string, measure func(time.Duration)) error {
	began := time.Now()
	generated, err := client.GenerateDataKey(ctx, &kms.GenerateDataKeyInput{KeyId: &key, KeySpec: types.DataKeySpecAes256})
	measure(time.Since(began))
	if err != nil {
		return err
	}
	began = time.Now()
	decrypted, err := client.Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: generated.CiphertextBlob})
	measure(time.Since(began))
	if err == nil && !bytes.Equal(decrypted.Plaintext, generated.Plaintext) {
		return errors.New("the decrypted data key differs")
	}
	return err
}

func (l *load) measure(wait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.period.calls++
	l.period.longestWait = max(l.period.longestWait, wait)
}

func (l *load) create(ctx context.Context, client *kms.Client) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	created, err := client.CreateKey(ctx, &kms.CreateKeyInput{})
	if err != nil {
		return // changes fail during an outage
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.created = append(l.created, *created.KeyMetadata.Arn)
	l.period.withoutChanges = max(l.period.withoutChanges, time.Since(l.lastCreated))
	l.lastCreated = time.Now()
}

// awaitProgress waits until more keys were created, and each client has used each key several times.
func (l *load) awaitProgress() {
	l.mu.Lock()
	uses, created := l.uses, len(l.created)
	l.mu.Unlock()
	wait.Within(l.t, patience, "more calls", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		for n := range uses {
			if l.uses[n] < uses[n]+15 {
				return false
			}
		}
		return len(l.created) > created+1
	})
}

// report logs the period, and begins another.
func (l *load) report(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.period
	l.period = period{}
	l.t.Logf("%s: %d of %d calls failed; longest wait %v; no change for %v",
		name, p.failed, p.calls, p.longestWait.Round(time.Millisecond), p.withoutChanges.Round(100*time.Millisecond))
}
