package hsmnode

import (
	"crypto/sha256"
	"os"
	"reflect"
	"strings"
	"testing"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
)

// manifest returns the manifest of a running HSM, and checks that its digest is the one for polling.
func (p *process) manifest() *hsmproto.Manifest {
	t := p.fleet.t
	t.Helper()
	p.serves()
	p.until("reachable", joined)
	manifest, err := p.managed.Manifest(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if polled, err := p.managed.Digest(t.Context()); err != nil || polled.Digest != manifest.Digest {
		t.Fatalf("the manifest has digest %s, but polling returns %v, %v", manifest.Digest, polled, err)
	}
	return manifest
}

func TestManifest(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 2, "cu")
	p := f.hsms[0]
	empty := p.manifest()
	c := p.client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	refused(t, p.client().tryLogin("cu", hsmproto.RoleCryptoUser, "wrongPassword", false), hsmproto.CodeIncorrectCredentials)
	c.must(hsmproto.OpGenerateSecret, hsmproto.GenerateSecretRequest{Type: hsmproto.TypeAES, Length: 32, Lifetime: hsmproto.Lifetime{Session: true}}, nil)
	if m := p.manifest(); m.Digest != empty.Digest || len(m.Keys) != 0 || !empty.Progress.Before(m.Progress) {
		t.Errorf("logins and a session key changed %+v to %+v", empty, m)
	}

	key := c.generate("label", []byte("id"), 0)
	saved := p.manifest()
	if keys := saved.KeysNotIn(empty); len(keys) != 1 || keys[0].Owner != "cu" || keys[0].Label != "label" || string(keys[0].ID) != "id" {
		t.Fatalf("the new keys are %+v", keys)
	}
	if other := f.hsms[1].manifest(); other.Digest != saved.Digest || saved.Digest == empty.Digest {
		t.Errorf("digests: %s before the key, then %s and %s", empty.Digest, saved.Digest, other.Digest)
	}
	undetailed := &hsmproto.Manifest{} // as stored by 0.4.0
	if saved.Covers(undetailed) || undetailed.Covers(empty) || !saved.Covers(empty) {
		t.Error("a manifest must cover an earlier one, unless either lacks details")
	}
	config := p.config
	config.Backup = p.takeBackup()
	c.must(hsmproto.OpChangeKey, hsmproto.ChangeKeyRequest{Reference: key.Reference, Label: new("renamed")}, nil)
	if m := p.manifest(); m.Digest == saved.Digest || len(m.KeysNotIn(saved)) != 0 {
		t.Errorf("a new label changed %+v to %+v", saved, m)
	}

	data, err := os.ReadFile(config.Backup)
	if err != nil {
		t.Fatal(err)
	}
	sum := sha256.Sum256(data)
	if m, err := p.managed.BackupManifest(t.Context(), sum[:]); err != nil || m.Digest != saved.Digest || !reflect.DeepEqual(m.Keys, saved.Keys) {
		t.Errorf("the backup's manifest is %+v, %v", m, err)
	}
	_, err = p.managed.BackupManifest(t.Context(), []byte("another backup"))
	refused(t, err, hsmproto.CodeConflict)
	opened, err := OpenBackup(&config)
	if err != nil {
		t.Fatal(err)
	}
	if m, err := opened.Manifest(); err != nil || m.Digest != saved.Digest || !reflect.DeepEqual(m.Keys, saved.Keys) {
		t.Errorf("the opened backup's manifest is %+v, %v", m, err)
	}
}

func TestLargestManifestPageFitsIntoAFrame(t *testing.T) {
	var reply hsmproto.ManifestReply
	fingerprint := make(hsmproto.Fingerprint, hsmproto.FingerprintSize)
	for range hsmstate.MaxUsers {
		reply.Page.Users = append(reply.Page.Users, fingerprint)
	}
	for range hsmproto.ManifestPage {
		reply.Page.Keys = append(reply.Page.Keys, hsmproto.ManifestKey{
			Hash: strings.Repeat("0", 2*sha256.Size), Owner: strings.Repeat("u", 31), Class: hsmproto.ClassCertificate,
			ID: make([]byte, hsmstate.MaxID), Label: strings.Repeat("𝄞", hsmstate.MaxLabel), Record: fingerprint, Pair: fingerprint, Shared: true,
		})
	}
	body, err := hsmproto.Marshal(reply)
	if err == nil {
		err = hsmproto.Unmarshal(body, &reply)
	}
	if err != nil || len(body) > hsmproto.MaxFrame {
		t.Errorf("%d bytes, %v", len(body), err)
	}
}
