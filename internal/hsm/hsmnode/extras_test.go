package hsmnode

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"keyward/internal/hsm/hsmproto"
)

// extraRules has a star for each class that can have an attribute. The last columns say whether it can be added (A), and removed or replaced
// (R): by the owner, and in a copy.
const extraRules = `
	                 secret  private  public  certificate  change  copy
	subject          *       *        *       -            AR      AR
	email            -       -        -       *            AR      AR
	start-date       *       *        *       *            AR      AR
	end-date         *       *        *       *            AR      AR
	wrap-template    *       -        *       -            A       A
	unwrap-template  *       *        -       -            A       A
	sign             -       -        -       -            -       -`

func encoded(t testing.TB, template hsmproto.Template) []byte {
	t.Helper()
	return request{message: template}.body(t)
}

func (u *user) mustAdd(q hsmproto.Addition) hsmproto.Key {
	var reply hsmproto.KeysReply
	u.must(q.Op(), q, &reply)
	return reply.Keys[0]
}

func (u *user) extrasOf(k hsmproto.Key) hsmproto.Extras {
	var found hsmproto.FindKeysReply
	u.must(hsmproto.OpFindKeys, hsmproto.FindKeysRequest{Reference: &k.Reference, Extras: true}, &found)
	return found.Keys[0].Extras
}

// TestExtraRules tries each cell of extraRules in each way in which a key gets attributes.
func TestExtraRules(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1, "cu").hsms[0]
	for column, importing := range importRequests(t) {
		c := classTest{t, p.client().login("cu", hsmproto.RoleCryptoUser, userPassword), p.client().login("admin", hsmproto.RoleAdmin, adminPassword), importing}
		creators := c.creators()
		delete(creators, "generating for KMS") // has no extras
		for _, line := range strings.Split(extraRules, "\n")[2:] {
			row := strings.Fields(line)
			name, has, one, other := row[0], row[1+column] == "*", []byte("20260101"), []byte("20270101")
			if strings.HasSuffix(name, "template") {
				one, other = encoded(t, hsmproto.Template{Length: 16}), encoded(t, hsmproto.Template{})
			}
			for how, create := range creators {
				k, err := create(hsmproto.NewKey{Extras: hsmproto.Extras{name: one}})
				c.expectExtra(how, name, one, has, k, err)
			}
			c.alterExtra(name, nil, one, has && strings.Contains(row[5], "A"), has && strings.Contains(row[6], "A"))
			if has {
				c.alterExtra(name, one, other, strings.Contains(row[5], "R"), strings.Contains(row[6], "R"))
				c.alterExtra(name, one, nil, strings.Contains(row[5], "R"), strings.Contains(row[6], "R"))
			}
		}
	}
}

// alterExtra is alter for extras.
func (c *classTest) alterExtra(name string, from, to []byte, changes, copies bool) {
	set := hsmproto.Extras{name: to}
	for _, modifiable := range []bool{true, false} {
		q := c.importing
		if q.Key.Set = (flags{"modifiable": modifiable}); from != nil {
			q.Key.Extras = hsmproto.Extras{name: from}
		}
		original := c.owner.mustAdd(&q)
		k, err := c.copy(original, nil)
		c.expectExtra("copying unchanged", name, from, true, k, err)
		c.owner.must(hsmproto.OpDeleteKey, hsmproto.DeleteKeyRequest{Reference: k.Reference}, nil) // few certificates fit
		k, err = c.owner.addKey(&hsmproto.CopyKeyRequest{Reference: original.Reference, Key: hsmproto.NewKey{Extras: set}, Lifetime: oneHsm})
		c.expectExtra("copying", name, to, copies && modifiable, k, err)
		change := hsmproto.ChangeKeyRequest{Reference: original.Reference, Set: flags{"trusted": false}, Extras: set}
		refused(c.t, c.admin.call(hsmproto.OpChangeKey, change, nil), hsmproto.CodePermission)
		c.expectExtra("changing", name, to, changes && modifiable, original, c.owner.call(hsmproto.OpChangeKey, change, nil))
	}
}

func (c *classTest) expectExtra(how, name string, want []byte, allowed bool, k hsmproto.Key, err error) {
	c.t.Helper()
	switch {
	case !allowed && !hsmproto.IsCode(err, hsmproto.CodeKeyAttribute):
		c.t.Errorf("%s, %s with %s %x: got %v, want a refusal", c.importing.Class, how, name, want, err)
	case allowed && (err != nil || !bytes.Equal(c.owner.extrasOf(k)[name], want)):
		c.t.Errorf("%s, %s with %s %x: the key lacks it: %v", c.importing.Class, how, name, want, err)
	case k.Extras != nil:
		c.t.Errorf("%s: the reply has extras, which were not requested", how)
	}
}

// TestTemplates checks that a key's templates bind it, its copy, a key derived from it, and the key in a clone and in a backup.
func TestTemplates(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 1, "cu")
	login := func(p *process) *user { return p.client().login("cu", hsmproto.RoleCryptoUser, userPassword) }
	restore := func() *user {
		clone := f.from(f.hsms[0].takeBackup())
		p := clone.add(hsmproto.CreateRestore)
		clone.setMembers(p)
		p.until("joined", voters(1))
		return login(p)
	}
	u, clone := login(f.hsms[0]), restore()
	uses := flags{"wrap": true, "unwrap": true, "derive": true}
	with := u.mustAdd(&hsmproto.GenerateSecretRequest{Type: hsmproto.TypeAES, Length: 32, Lifetime: oneHsm, Key: hsmproto.NewKey{Set: uses, Extras: hsmproto.Extras{
		hsmproto.ExtraWrapTemplate:   encoded(t, hsmproto.Template{Type: hsmproto.TypeAES, Length: 16, Set: flags{"encrypt": true}}),
		hsmproto.ExtraUnwrapTemplate: encoded(t, hsmproto.Template{Type: hsmproto.TypeAES, Label: new("in"), Set: flags{"extractable": false, "token": true}}),
	}}})
	checkTemplates(t, u, with)
	checkTemplates(t, u, u.mustAdd(&hsmproto.CopyKeyRequest{Reference: with.Reference, Lifetime: oneHsm}))
	derive := &hsmproto.DeriveKeyRequest{
		Reference: with.Reference, Counter: &hsmproto.CounterMode{PRF: hsmproto.MechanismAESCMAC, Bits: 32}, Info: []byte("info"),
		Type: hsmproto.TypeAES, Length: 32, Key: hsmproto.NewKey{Set: uses}, Lifetime: oneHsm,
	}
	checkTemplates(t, u, u.mustAdd(derive))
	derive.Key.Extras = hsmproto.Extras{hsmproto.ExtraWrapTemplate: nil}
	_, err := u.addKey(derive)
	refused(t, err, hsmproto.CodeKeyAttribute)
	record, err := u.export(with.Reference, clone)
	if err != nil {
		t.Fatal(err)
	}
	checkTemplates(t, clone, clone.mustAdd(&hsmproto.InsertKeyRequest{Record: record, MinHsms: 1}))
	checkTemplates(t, restore(), with)
}

func checkTemplates(t *testing.T, u *user, with hsmproto.Key) {
	t.Helper()
	how := hsmproto.Wrapping{With: with.Reference, Mechanism: hsmproto.MechanismAESWrap}
	var wrapped hsmproto.CryptReply
	wrap := func(keyType string, length int, encrypts bool) error {
		k := u.mustAdd(&hsmproto.GenerateSecretRequest{Type: keyType, Length: length, Key: hsmproto.NewKey{Set: flags{"encrypt": encrypts}}, Lifetime: oneHsm})
		return u.call(hsmproto.OpWrapKey, hsmproto.WrapKeyRequest{Reference: k.Reference, Wrapping: how}, &wrapped)
	}
	refused(t, wrap(hsmproto.TypeGeneric, 16, true), hsmproto.CodeWrapTemplate)
	refused(t, wrap(hsmproto.TypeAES, 32, true), hsmproto.CodeWrapTemplate)
	refused(t, wrap(hsmproto.TypeAES, 16, false), hsmproto.CodeWrapTemplate)
	if err := wrap(hsmproto.TypeAES, 16, true); err != nil {
		t.Fatal(err)
	}
	q := hsmproto.UnwrapKeyRequest{Wrapped: wrapped.Data, Wrapping: how, Class: hsmproto.ClassSecret, Type: hsmproto.TypeAES, Lifetime: oneHsm}
	if k := u.mustAdd(&q); k.Label != "in" || k.Attributes["extractable"] {
		t.Errorf("the unwrapped key is %+v", k)
	}
	wrong := slices.Repeat([]hsmproto.UnwrapKeyRequest{q}, 4)
	wrong[0].Type, wrong[1].Key.Label, wrong[2].Key.Set, wrong[3].Lifetime.Session = hsmproto.TypeGeneric, "out", flags{"extractable": true}, true
	for _, q := range wrong {
		_, err := u.addKey(&q)
		refused(t, err, hsmproto.CodeKeyAttribute)
	}
}
