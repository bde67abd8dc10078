//go:build long

package faults

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"
)

// disabler disables keys that all nodes have cached.
type disabler struct {
	run    *run
	random *rand.Rand
}

// bound is how long a disabled key may work. It is exact: the time of a use is that before the request is sent.
const bound = time.Second

func (d *disabler) act(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, kmsTime)
	defer cancel()
	made, err := d.run.api.Load().kms.CreateKey(ctx, &kms.CreateKeyInput{})
	if d.run.judge("new KMS keys", "create", err) != done {
		return
	}
	id := *made.KeyMetadata.KeyId
	for _, n := range d.run.nodes.all {
		d.use(ctx, n, id)
	}
	_, err = d.run.api.Load().kms.DisableKey(ctx, &kms.DisableKeyInput{KeyId: &id})
	if d.run.judge(id, "disable", err) != done {
		return
	}
	answered := time.Now()
	for time.Since(answered) < 2*bound && ctx.Err() == nil {
		began := time.Now()
		n := d.run.nodes.all[d.random.IntN(len(d.run.nodes.all))]
		if d.use(ctx, n, id) && began.Sub(answered) > bound {
			d.run.violation(id, "the key works %v after it was disabled", began.Sub(answered))
		}
	}
}

// use reports whether a node encrypts with a key.
func (d *disabler) use(ctx context.Context, n *node, id string) bool {
	_, err := d.run.nodes.client(n).Encrypt(ctx, &kms.EncryptInput{KeyId: &id, Plaintext: []byte("x")})
	return d.run.judge(id, "encrypt", err) == done
}

func (d *disabler) check(context.Context, bool) {}
