//go:build long

package backupsim

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	iamtypes "github.com/aws/aws-sdk-go-v2/service/iam/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/must"
)

// model is what applications expect of the installation.
type model struct {
	hasHSMs bool

	keys     []key
	users    []user
	aliases  map[string]int // the index of the key
	allowed  map[pair]bool  // by an IAM policy
	grants   map[pair]string
	hsmUsers []string
}

type key struct {
	arn        string
	inHSMs     bool
	ciphertext []byte   // of the ARN, under the newest key material
	earlier    [][]byte // under other key material
	disabled   bool
	deleted    bool
	denied     string // the ARN of a user whom the key policy denies
}

type user struct {
	name, arn  string
	id, secret string // of the access key
	revoked    bool
}

// pair has the indexes of a user and a key.
type pair struct{ user, key int }

func (m model) clone() model {
	m.keys = slices.Clone(m.keys)
	m.users = slices.Clone(m.users)
	m.aliases = maps.Clone(m.aliases)
	m.allowed = maps.Clone(m.allowed)
	m.grants = maps.Clone(m.grants)
	m.hsmUsers = slices.Clone(m.hsmUsers)
	return m
}

func (m model) mayDecrypt(p pair) bool {
	u, k := m.users[p.user], m.keys[p.key]
	return !u.revoked && !k.disabled && !k.deleted && k.denied != u.arn && (m.allowed[p] || m.grants[p] != "")
}

// differences lists what an installation does differently from the model.
func (m model) differences(t *testing.T, i *keywardtest.Installation) (found []string) {
	ctx := t.Context()
	decrypts := func(client *kms.Client, k key) (bool, error) {
		out, err := client.Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: k.ciphertext})
		return err == nil && bytes.Equal(out.Plaintext, []byte(k.arn)), err
	}

	existing := slices.DeleteFunc(slices.Clone(m.keys), func(k key) bool { return k.deleted })
	if listed := apitest.CountKeys(t, i); listed != len(existing) {
		found = append(found, fmt.Sprintf("%d keys instead of %d", listed, len(existing)))
	}
	for _, k := range existing {
		for _, k.ciphertext = range append(slices.Clip(k.earlier), k.ciphertext) {
			if works, err := decrypts(i.KMS(), k); works == k.disabled {
				found = append(found, fmt.Sprintf("%s, disabled %t: %v", k.arn, k.disabled, err))
			}
		}
	}

	for n, u := range m.users {
		config := i.Config()
		config.Credentials = credentials.NewStaticCredentialsProvider(u.id, u.secret, "")

		for at, k := range m.keys {
			want := m.mayDecrypt(pair{user: n, key: at})
			if works, err := decrypts(kms.NewFromConfig(config), k); works != want {
				found = append(found, fmt.Sprintf("%s with %s, allowed %t: %v", u.name, k.arn, want, err))
			}
		}
	}

	for name, at := range m.aliases {
		out, err := i.KMS().DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: &name})
		if names := err == nil && *out.KeyMetadata.Arn == m.keys[at].arn; names == m.keys[at].deleted {
			found = append(found, fmt.Sprintf("%s does not name %s: %v", name, m.keys[at].arn, err))
		}
	}

	for _, name := range m.hsmUsers {
		login := "as " + name + " key list >/dev/null && echo works || true"
		if !strings.Contains(exampletest.NewTerminal(t, i, t.TempDir()).Run(login), "works") {
			found = append(found, "the HSM user "+name+" cannot log in")
		}
	}
	return found
}

// The following methods each change both the installation and the model.

func (h *host) iam() *iam.Client { return iam.NewFromConfig(h.Config()) }

func (h *host) pick() pair {
	return pair{user: h.random.IntN(len(h.model.users)), key: h.random.IntN(len(h.model.keys))}
}

func (h *host) encrypt(k *key) {
	out := must.Get(h.KMS().Encrypt(h.t.Context(), &kms.EncryptInput{KeyId: &k.arn, Plaintext: []byte(k.arn)}))
	k.ciphertext = out.CiphertextBlob
}

func (h *host) createKey() {
	k := key{inHSMs: h.model.hasHSMs && h.random.IntN(2) == 0}
	create := apitest.CreateKey
	if k.inHSMs {
		create = exampletest.CreateKey
	}

	id := create(h.t, h.Installation)
	k.arn = *must.Get(h.KMS().DescribeKey(h.t.Context(), &kms.DescribeKeyInput{KeyId: id})).KeyMetadata.Arn
	h.encrypt(&k)
	h.model.keys = append(h.model.keys, k)
}

func (h *host) rotateKey() {
	k := &h.model.keys[h.pick().key]
	if k.disabled || k.inHSMs {
		h.createKey()
		return
	}

	rotations := func() int {
		return len(must.Get(h.KMS().ListKeyRotations(h.t.Context(), &kms.ListKeyRotationsInput{KeyId: &k.arn})).Rotations)
	}
	before := rotations()
	must.Get(h.KMS().RotateKeyOnDemand(h.t.Context(), &kms.RotateKeyOnDemandInput{KeyId: &k.arn}))
	h.Await("the rotation", func() bool { return rotations() > before })

	k.earlier = append(slices.Clip(k.earlier), k.ciphertext)
	h.encrypt(k)
}

func (h *host) createUser() {
	name := fmt.Sprint("user", len(h.model.users))
	created := must.Get(h.iam().CreateUser(h.t.Context(), &iam.CreateUserInput{UserName: &name}))
	access := must.Get(h.iam().CreateAccessKey(h.t.Context(), &iam.CreateAccessKeyInput{UserName: &name})).AccessKey

	h.model.users = append(h.model.users, user{
		name: name, arn: *created.User.Arn, id: *access.AccessKeyId, secret: *access.SecretAccessKey,
	})
}

func (h *host) toggleAccessKey() {
	u := &h.model.users[h.pick().user]
	u.revoked = !u.revoked

	status := iamtypes.StatusTypeActive
	if u.revoked {
		status = iamtypes.StatusTypeInactive
	}
	in := iam.UpdateAccessKeyInput{UserName: &u.name, AccessKeyId: &u.id, Status: status}
	must.Get(h.iam().UpdateAccessKey(h.t.Context(), &in))
}

type statement struct {
	Effect, Action, Resource string
	Principal                map[string]string `json:",omitempty"`
}

func policy(statements ...statement) *string {
	return new(string(must.Get(json.Marshal(map[string]any{"Version": "2012-10-17", "Statement": statements}))))
}

func (h *host) togglePermission() {
	p := h.pick()
	userName := &h.model.users[p.user].name
	name := new(fmt.Sprint("key", p.key))

	if h.model.allowed[p] {
		must.Get(h.iam().DeleteUserPolicy(h.t.Context(), &iam.DeleteUserPolicyInput{UserName: userName, PolicyName: name}))
	} else {
		must.Get(h.iam().PutUserPolicy(h.t.Context(), &iam.PutUserPolicyInput{
			UserName: userName, PolicyName: name,
			PolicyDocument: policy(statement{Effect: "Allow", Action: "kms:Decrypt", Resource: h.model.keys[p.key].arn}),
		}))
	}
	h.model.allowed[p] = !h.model.allowed[p]
}

func (h *host) toggleGrant() {
	p := h.pick()
	k := h.model.keys[p.key]

	switch id := h.model.grants[p]; {
	case id != "":
		must.Get(h.KMS().RevokeGrant(h.t.Context(), &kms.RevokeGrantInput{KeyId: &k.arn, GrantId: &id}))
		delete(h.model.grants, p)
	case k.disabled:
		h.togglePermission()
	default:
		h.model.grants[p] = aws.ToString(must.Get(h.KMS().CreateGrant(h.t.Context(), &kms.CreateGrantInput{
			KeyId: &k.arn, GranteePrincipal: &h.model.users[p.user].arn,
			Operations: []types.GrantOperation{types.GrantOperationDecrypt},
		})).GrantId)
	}
}

func (h *host) denyInKeyPolicy() {
	p := h.pick()
	k := &h.model.keys[p.key]
	k.denied = h.model.users[p.user].arn

	account := strings.Split(k.arn, ":")[4]
	must.Get(h.KMS().PutKeyPolicy(h.t.Context(), &kms.PutKeyPolicyInput{KeyId: &k.arn, Policy: policy(
		statement{Effect: "Allow", Action: "kms:*", Resource: "*", Principal: map[string]string{"AWS": account}},
		statement{Effect: "Deny", Action: "kms:Decrypt", Resource: "*", Principal: map[string]string{"AWS": k.denied}},
	)}))
}

func (h *host) toggleKeyState() {
	k := &h.model.keys[h.pick().key]
	k.disabled = !k.disabled

	if k.disabled {
		must.Get(h.KMS().DisableKey(h.t.Context(), &kms.DisableKeyInput{KeyId: &k.arn}))
	} else {
		must.Get(h.KMS().EnableKey(h.t.Context(), &kms.EnableKeyInput{KeyId: &k.arn}))
	}
}

func (h *host) createAlias() {
	at := h.pick().key
	name := fmt.Sprint("alias/app", len(h.model.aliases))

	must.Get(h.KMS().CreateAlias(h.t.Context(), &kms.CreateAliasInput{AliasName: &name, TargetKeyId: &h.model.keys[at].arn}))
	h.model.aliases[name] = at
}

func (h *host) createHSMUser() {
	if !h.model.hasHSMs {
		h.createUser()
		return
	}

	name := fmt.Sprint("app", len(h.model.hsmUsers))
	term := exampletest.NewTerminal(h.t, h.Installation, h.dir)
	term.Run("admin cloudhsm-cli user create --username " + name + " --role crypto-user --password password1")
	h.model.hsmUsers = append(h.model.hsmUsers, name)
}

// accessChanges are the changes without new key material.
var accessChanges = []func(*host){
	(*host).createUser, (*host).toggleAccessKey, (*host).togglePermission, (*host).toggleGrant,
	(*host).denyInKeyPolicy, (*host).toggleKeyState, (*host).createAlias, (*host).createHSMUser,
}
