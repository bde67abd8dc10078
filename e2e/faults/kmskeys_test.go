//go:build long

package faults

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
)

// kmsKeys is an application that creates, uses, disables and deletes KMS keys in both kinds of key store. It also changes
// aliases and grants.
type kmsKeys struct {
	run     *run
	random  *rand.Rand
	all     []*kmsKey
	aliases []*alias
}

// kmsKey is a key of kmsKeys. Its register has the key state.
type kmsKey struct {
	id      string
	sealed  []byte // the ID, encrypted with the key; nil until that succeeds
	grant   string // ID of the newest grant, or ""
	granted register
	register
	changed bool // since the last check
}

// alias is an alias of kmsKeys. Its register has the ID of the target key.
type alias struct {
	name string
	register
}

const (
	enabled  = string(types.KeyStateEnabled)
	disabled = string(types.KeyStateDisabled)
	pending  = string(types.KeyStatePendingDeletion)

	maxAliases = 10
	grantee    = "arn:aws:iam::111122223333:root"
	kmsTime    = 10 * time.Second // for one call
)

func newKMSKeys(r *run) *kmsKeys {
	a := &kmsKeys{run: r, random: r.random()}
	for n := range maxAliases {
		l := &alias{name: fmt.Sprintf("alias/faults-%d-%d", len(r.actors), n)}
		l.late = r.nodes != nil
		a.aliases = append(a.aliases, l)
	}
	return a
}

func (a *kmsKeys) act(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, kmsTime)
	defer cancel()
	client := a.run.api.Load().kms
	if len(a.all) == 0 {
		a.create(ctx, client)
		return
	}
	k := a.all[a.random.IntN(len(a.all))]
	switch a.random.IntN(20) {
	case 0, 1, 2, 3:
		a.create(ctx, client)
	case 4:
		a.toggle(ctx, client, k)
	case 5:
		a.toDelete(ctx, client, k)
	case 6, 7:
		a.move(ctx, client, a.aliases[a.random.IntN(maxAliases)], k)
	case 8:
		a.grant(ctx, client, k)
	default:
		a.use(ctx, client, k)
	}
}

func (a *kmsKeys) create(ctx context.Context, client *kms.Client) {
	in := &kms.CreateKeyInput{}
	if a.random.IntN(3) > 0 && a.run.store != "" {
		in = &kms.CreateKeyInput{Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: &a.run.store}
	}
	made, err := client.CreateKey(ctx, in)
	if err != nil {
		a.run.judge("new KMS keys", "create", err)
		return
	}
	k := &kmsKey{id: aws.ToString(made.KeyMetadata.KeyId)}
	k.late, k.granted.late = a.run.nodes != nil, a.run.nodes != nil
	k.note(a.run.judge(k.id, fmt.Sprintf("create, origin %q", in.Origin), nil), enabled)
	a.all = append(a.all, k)
	a.use(ctx, client, k)
}

func (k *kmsKey) note(o outcome, state string) {
	k.call(state, o)
	k.changed = k.changed || o != refused
}

// use encrypts the key's ID the first time, and decrypts it from then on.
func (a *kmsKeys) use(ctx context.Context, client *kms.Client, k *kmsKey) {
	if k.sealed == nil {
		sealed, err := client.Encrypt(ctx, &kms.EncryptInput{KeyId: &k.id, Plaintext: []byte(k.id)})
		if a.run.judge(k.id, "encrypt", err) == done {
			k.sealed, k.changed = sealed.CiphertextBlob, true
		}
		return
	}
	a.run.judge(k.id, "decrypt", a.decrypt(ctx, client, k))
}

// decrypt reports a violation for a wrong plaintext, and for errors that no fault can explain.
func (a *kmsKeys) decrypt(ctx context.Context, client *kms.Client, k *kmsKey) error {
	opened, err := client.Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: k.sealed})
	var (
		invalid *types.InvalidCiphertextException
		missing *types.NotFoundException
	)
	if err == nil && string(opened.Plaintext) != k.id || errors.As(err, &invalid) || errors.As(err, &missing) {
		a.run.violation(k.id, "its ciphertext does not decrypt: %v", err)
	}
	return err
}

func (a *kmsKeys) toggle(ctx context.Context, client *kms.Client, k *kmsKey) {
	if k.allows(enabled) {
		_, err := client.DisableKey(ctx, &kms.DisableKeyInput{KeyId: &k.id})
		k.note(a.run.judge(k.id, "disable", err), disabled)
		return
	}
	_, err := client.EnableKey(ctx, &kms.EnableKeyInput{KeyId: &k.id})
	k.note(a.run.judge(k.id, "enable", err), enabled)
}

func (a *kmsKeys) toDelete(ctx context.Context, client *kms.Client, k *kmsKey) {
	if k.allows(pending) {
		_, err := client.CancelKeyDeletion(ctx, &kms.CancelKeyDeletionInput{KeyId: &k.id})
		k.note(a.run.judge(k.id, "cancel deletion", err), disabled)
		return
	}
	_, err := client.ScheduleKeyDeletion(ctx, &kms.ScheduleKeyDeletionInput{KeyId: &k.id, PendingWindowInDays: aws.Int32(7)})
	k.note(a.run.judge(k.id, "schedule deletion", err), pending)
}

// move creates or updates an alias for a key, or deletes the alias.
func (a *kmsKeys) move(ctx context.Context, client *kms.Client, l *alias, k *kmsKey) {
	var (
		err    error
		call   = "create for " + k.id
		target = k.id
	)
	switch {
	case !l.exists() && (len(l.ambiguous) == 0 || a.random.IntN(2) == 0):
		_, err = client.CreateAlias(ctx, &kms.CreateAliasInput{AliasName: &l.name, TargetKeyId: &k.id})
	case a.random.IntN(4) == 0:
		call, target = "delete", ""
		_, err = client.DeleteAlias(ctx, &kms.DeleteAliasInput{AliasName: &l.name})
	default:
		call = "update to " + k.id
		_, err = client.UpdateAlias(ctx, &kms.UpdateAliasInput{AliasName: &l.name, TargetKeyId: &k.id})
	}
	l.call(target, a.run.judge(l.name, call, err))
}

// grant revokes the key's grant, or creates one if there is none.
func (a *kmsKeys) grant(ctx context.Context, client *kms.Client, k *kmsKey) {
	if k.granted.allows(there) {
		_, err := client.RevokeGrant(ctx, &kms.RevokeGrantInput{KeyId: &k.id, GrantId: &k.grant})
		k.granted.call("", a.run.judge(k.id, "revoke grant "+k.grant, err))
	} else {
		made, err := client.CreateGrant(ctx, &kms.CreateGrantInput{
			KeyId: &k.id, GranteePrincipal: aws.String(grantee), Operations: []types.GrantOperation{types.GrantOperationDecrypt},
		})
		if a.run.judge(k.id, "create a grant", err) != done {
			return // the grant may exist, but its ID is unknown
		}
		k.grant = aws.ToString(made.GrantId)
		k.granted.call(there, done)
	}
	k.changed = true
}

func (a *kmsKeys) check(ctx context.Context, all bool) {
	client := cmp.Or(a.run.reader, a.run.api.Load().kms)
	for _, k := range a.all {
		if k.changed || all {
			a.checkKey(ctx, client, k)
			k.changed = false
		}
	}
	for _, l := range a.aliases {
		a.checkAlias(ctx, client, l)
	}
}

func (a *kmsKeys) checkKey(ctx context.Context, client *kms.Client, k *kmsKey) {
	described, err := client.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: &k.id})
	if err != nil {
		a.run.violation(k.id, "describing the key: %v", err)
		return
	}
	if state := string(described.KeyMetadata.KeyState); !k.allows(state) {
		a.run.violation(k.id, "the key's state is %s", state)
	} else if state == enabled && k.sealed != nil {
		if err := a.decrypt(ctx, client, k); err != nil {
			a.run.violation(k.id, "decrypting: %v", err)
		}
	}
	k.observe(string(described.KeyMetadata.KeyState))
	if k.grant != "" {
		a.checkGrant(ctx, client, k)
	}
}

func (a *kmsKeys) checkGrant(ctx context.Context, client *kms.Client, k *kmsKey) {
	listed, err := client.ListGrants(ctx, &kms.ListGrantsInput{KeyId: &k.id, GrantId: &k.grant})
	var missing *types.NotFoundException
	switch {
	case err != nil && !errors.As(err, &missing):
		a.run.violation(k.id, "listing its grant: %v", err)
	case err == nil && len(listed.Grants) > 0 && !k.granted.allows(there):
		a.run.violation(k.id, "the revoked grant %s is back", k.grant)
	case (err != nil || len(listed.Grants) == 0) && k.granted.exists():
		a.run.violation(k.id, "the grant %s is gone", k.grant)
	}
}

func (a *kmsKeys) checkAlias(ctx context.Context, client *kms.Client, l *alias) {
	described, err := client.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: &l.name})
	var missing *types.NotFoundException
	target := ""
	switch {
	case err == nil:
		target = aws.ToString(described.KeyMetadata.KeyId)
	case !errors.As(err, &missing):
		a.run.violation(l.name, "describing its key: %v", err)
		return
	}
	if !l.allows(target) {
		a.run.violation(l.name, "it leads to the key %q", target)
	}
	l.observe(target)
}
