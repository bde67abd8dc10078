package hsmnode

import (
	"bytes"
	"reflect"
	"testing"

	"keyward/internal/hsm/hsmproto"
)

// export returns the record of a key for the session of another user.
func (u *user) export(reference uint64, to *user) ([]byte, error) {
	var ticket hsmproto.TicketReply
	to.must(hsmproto.OpTicket, hsmproto.Empty{}, &ticket)
	var reply hsmproto.CryptReply
	err := u.call(hsmproto.OpExportKey, hsmproto.ExportKeyRequest{Reference: reference, Ticket: ticket.Ticket}, &reply)
	return reply.Data, err
}

func (u *user) insert(record []byte) (hsmproto.Key, error) {
	var reply hsmproto.KeysReply
	if err := u.call(hsmproto.OpInsertKey, hsmproto.InsertKeyRequest{Record: record}, &reply); err != nil {
		return hsmproto.Key{}, err
	}
	return reply.Keys[0], nil
}

// replicate copies a key to the cluster of another user.
func (u *user) replicate(reference uint64, to *user) (hsmproto.Key, error) {
	record, err := u.export(reference, to)
	if err != nil {
		return hsmproto.Key{}, err
	}
	return to.insert(record)
}

func TestReplication(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 1, "alice", "bob")
	clone := f.from(f.hsms[0].takeBackup())
	first := clone.add(hsmproto.CreateRestore)
	clone.setMembers(first, clone.add(hsmproto.CreateJoin))
	clone.hsms[1].until("joined", voters(2))
	as := func(f *fleet, name string) *user {
		if name == "admin" {
			return f.hsms[0].client().login(name, hsmproto.RoleAdmin, adminPassword)
		}
		return f.hsms[0].client().login(name, hsmproto.RoleCryptoUser, userPassword)
	}
	alice, admin, cloneAlice, cloneAdmin := as(f, "alice"), as(f, "admin"), as(clone, "alice"), as(clone, "admin")
	id := []byte("second id") // the first one is authenticated with the material
	reference := alice.generate("label", []byte("first id"), 1).Reference
	alice.must(hsmproto.OpChangeKey, hsmproto.ChangeKeyRequest{Reference: reference, ID: &id}, nil)
	alice.must(hsmproto.OpShareKey, hsmproto.ShareKeyRequest{Reference: reference, User: "bob", Shared: true}, nil)
	admin.must(hsmproto.OpChangeKey, hsmproto.ChangeKeyRequest{Reference: reference, Set: map[string]bool{"trusted": true}}, nil)
	sealed, err := alice.encrypt(id, "text")
	if err != nil {
		t.Fatal(err)
	}
	taken := cloneAlice.generate("", id, 0)

	_, err = alice.replicate(reference, cloneAlice)
	refused(t, err, hsmproto.CodeKeyExists)
	cloneAlice.must(hsmproto.OpDeleteKey, hsmproto.DeleteKeyRequest{Reference: taken.Reference}, nil)
	cloneBob := as(clone, "bob")
	_, err = as(f, "bob").export(reference, cloneBob)
	refused(t, err, hsmproto.CodeKeyAccess)
	_, err = admin.replicate(reference, cloneBob)
	refused(t, err, hsmproto.CodeKeyAccess)
	_, err = alice.replicate(reference, as(newCluster(t, 1, "alice", "bob"), "alice"))
	refused(t, err, hsmproto.CodeBadCiphertext)
	record, err := alice.export(reference, cloneAlice)
	if err != nil {
		t.Fatal(err)
	}
	_, err = as(clone, "alice").insert(record) // another session
	refused(t, err, hsmproto.CodeBadCiphertext)
	altered := bytes.Clone(record)
	altered[len(altered)/2] ^= 1
	_, err = cloneAlice.insert(altered)
	refused(t, err, hsmproto.CodeBadCiphertext)
	_, err = cloneAlice.insert(record) // it is trusted
	refused(t, err, hsmproto.CodeKeyAttribute)
	admin.must(hsmproto.OpChangeKey, hsmproto.ChangeKeyRequest{Reference: reference, Set: map[string]bool{"trusted": false}}, nil)
	if record, err = alice.export(reference, cloneAlice); err != nil {
		t.Fatal(err)
	}

	got, err := cloneAlice.insert(record)
	var found hsmproto.FindKeysReply
	alice.must(hsmproto.OpFindKeys, hsmproto.FindKeysRequest{Reference: &reference}, &found)
	want := found.Keys[0]
	want.Reference, want.CoveredHsms = taken.Reference+1, []string{"hsm-1", "hsm-2"}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
	if again, err := admin.replicate(reference, cloneAdmin); err != nil || again.Reference != got.Reference || again.Owner != "" {
		t.Errorf("an admin's repetition: %+v, %v", again, err)
	}
	trusted := alice.generate("", nil, 1).Reference
	admin.must(hsmproto.OpChangeKey, hsmproto.ChangeKeyRequest{Reference: trusted, Set: map[string]bool{"trusted": true}}, nil)
	if _, err := admin.replicate(trusted, cloneAdmin); err != nil {
		t.Errorf("an admin cannot replicate a trusted key: %v", err)
	}
	admin.must(hsmproto.OpCreateUser, hsmproto.UserRequest{User: "carol", Role: hsmproto.RoleCryptoUser, Password: []byte(userPassword)}, nil)
	_, err = admin.replicate(as(f, "carol").generate("", nil, 1).Reference, cloneAdmin)
	refused(t, err, hsmproto.CodeBadRequest) // the clone lacks the owner

	late := clone.add(hsmproto.CreateJoin)
	clone.setMembers(clone.hsms...)
	late.until("joined", voters(3))
	if text, err := late.client().login("bob", hsmproto.RoleCryptoUser, userPassword).decrypt(id, sealed); err != nil || text != "text" {
		t.Errorf("in the clone: %q, %v", text, err)
	}
}
