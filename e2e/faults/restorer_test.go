//go:build long

package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
)

const (
	restorerUser = "restorer"
	restoredKey  = "restored key" // its label, its ID and its plaintext
)

// restorer is a crypto user who deletes a key and has it restored from a cluster backup, whenever
// the schedule says so. The HSMs then purge their logs, and catch up from snapshots.
type restorer struct {
	run    *run
	login  login
	sealed []byte
	register
}

// newRestorer creates the user and the key, and backs them up.
func newRestorer(r *run) *restorer {
	random := r.random()
	a := &restorer{run: r}
	a.login = login{run: r, random: random, user: restorerUser, role: hsmproto.RoleCryptoUser, password: ownerPassword}
	ctx := r.t.Context()

	admin := r.admin(random)
	defer admin.leave()
	c := must.Value(admin.take(ctx))(r.t)
	must.Value(c.CreateUser(ctx, restorerUser, hsmproto.RoleCryptoUser, secret.FromString(ownerPassword)))(r.t)

	defer a.login.leave()
	c = must.Value(a.login.take(ctx))(r.t)
	must.Value(c.GenerateKey(ctx, hsmproto.GenerateKeyRequest{
		Label: restoredKey, ID: []byte(restoredKey), Length: 32,
		Set: map[string]bool{"encrypt": true, "decrypt": true},
	}))(r.t)
	a.call(there, done)
	a.sealed = must.Value(c.Encrypt(ctx, a.request([]byte(restoredKey))))(r.t)

	var backups operator.BackUpClustersOutput
	must.Do(r.t, a.operator().Call(ctx, "BackUpClusters", &operator.BackUpClustersInput{}, &backups))
	return a
}

func (a *restorer) operator() *operatorclient.Client {
	return operatorclient.New(a.run.installation.Config())
}

func (a *restorer) request(data []byte) hsmproto.CryptRequest {
	return hsmproto.CryptRequest{ID: []byte(restoredKey), Mechanism: hsmproto.MechanismXAES256GCM, Data: data}
}

// act does nothing, because restores are faults.
func (a *restorer) act(context.Context) {}

// deleteAndRestore may fail at each step, because other faults may still have effects.
func (a *restorer) deleteAndRestore(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, kmsTime)
	defer cancel()

	a.delete(ctx)

	cluster, err := a.run.describe(ctx)
	if err != nil {
		return
	}

	var out operator.RestoreKeysOutput
	err = a.operator().Call(ctx, "RestoreKeys", &operator.RestoreKeysInput{
		ClusterId: cluster.ClusterId, Labels: []string{restoredKey},
		Username: aws.String("admin"), Password: &a.run.password,
	}, &out)
	o := a.run.judge(faultSubject, "restore the key", err)

	switch {
	case o != done:
		a.call(there, ambiguous) // an interrupted restore has the status of a rejection
	case len(out.Keys) == 0: // the deletion has failed
	case out.Keys[0].Problem != nil:
		a.run.violation(restoredKey, "it cannot be restored: %s", *out.Keys[0].Problem)
	default:
		a.call(there, done)
	}

	var purged operator.PurgeDeletedKeysOutput
	err = a.operator().Call(ctx, "PurgeDeletedKeys", &operator.PurgeDeletedKeysInput{}, &purged)
	a.run.judge(faultSubject, "purge the logs", err)
}

// restoreWhileIdle stops the load until resume is called, so that the HSMs' logs stay short. With
// three HSMs, the leader then keeps its majority if a follower misses the first new entry.
func (a *restorer) restoreWhileIdle(ctx context.Context) (resume func()) {
	r := a.run
	r.most = maxHSMs // deleting a surplus HSM could hide that it has stalled
	if cluster, err := r.describe(ctx); err == nil && len(active(cluster)) <= minHSMs && r.add(ctx) != "" {
		r.awaitActive(ctx)
	}

	r.load.Lock()
	a.deleteAndRestore(ctx)
	return r.load.Unlock
}

func (a *restorer) delete(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, hsmTime)
	defer cancel()
	defer a.login.leave()

	c, err := a.login.take(ctx)
	if err != nil {
		return
	}

	if keys, err := visibleKeys(ctx, c); err == nil && len(keys) > 0 {
		a.call("", a.run.judge(restoredKey, "delete on "+c.hsm, c.DeleteKey(ctx, keys[0].Reference)))
	}
}

// check tries the key on every HSM.
func (a *restorer) check(ctx context.Context, _ bool) {
	if !a.exists() {
		return
	}

	a.run.retry(ctx, restoredKey, "decrypting", func(ctx context.Context) error {
		cluster, err := a.run.describe(ctx)
		for _, h := range cluster.Hsms {
			c, failure := a.run.connect(ctx, h)
			if failure == nil {
				failure = a.decrypt(ctx, c)
			}
			c.close()
			err = errors.Join(err, failure)
		}
		return err
	})
}

func (a *restorer) decrypt(ctx context.Context, c *connection) error {
	if err := c.logIn(ctx, restorerUser, hsmproto.RoleCryptoUser, ownerPassword); err != nil {
		return err
	}

	plain, err := c.Decrypt(ctx, a.request(a.sealed))
	if err == nil && !bytes.Equal(plain, []byte(restoredKey)) {
		return fmt.Errorf("the plaintext on %s is %q", c.hsm, plain)
	}
	return err
}
