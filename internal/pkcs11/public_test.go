package pkcs11_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha1"
	"crypto/x509"
	"slices"
	"sync"
	"testing"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmtest"
	"keyward/internal/pkcs11/ck"
)

// testPublicObjects does what OpenSSH does: it lists public keys without a login, and finds the private key of one by its ID.
func testPublicObjects(t *testing.T, cluster *hsmtest.Cluster) {
	const label = "without an ID"
	c, stranger := newClient(t, 2, slotOf(cluster)), newClient(t, 0, slotOf(cluster))
	s, outside := c.login("bob"), stranger.open(readOnly)
	otherPublic, otherPrivate := c.generateEC(s, label, true)
	public, private := c.generateEC(s, label, true)
	temporary, _ := c.generateEC(s, label, false)
	info := c.value(s, public, ck.CKA_PUBLIC_KEY_INFO)
	certificate, hidden := c.certify(s, label, info, false), c.certify(s, label, info, true)
	expect := func(c *client, s uint64, what template, want ...uint64) {
		t.Helper()
		if found := c.find(s, append(what, template{{ck.CKA_LABEL, label}}...)); !slices.Equal(found, want) {
			t.Errorf("%v finds %x, want %x", what, found, want)
		}
	}

	id := sha1.Sum(info)
	if shown := stranger.value(outside, public, ck.CKA_ID); !bytes.Equal(shown, id[:]) {
		t.Errorf("the ID is %x, want %x", shown, id)
	}
	expect(c, s, template{{ck.CKA_ID, id[:]}}, private, public, certificate, hidden)
	expect(c, s, template{{ck.CKA_ID, []byte{}}, {ck.CKA_CLASS, ck.CKO_PRIVATE_KEY}, {ck.CKA_TOKEN, true}}, otherPrivate, private)
	expect(c, s, template{{ck.CKA_PRIVATE, true}, {ck.CKA_CLASS, ck.CKO_PUBLIC_KEY}}, otherPublic, public, temporary)
	c.must("C_SetAttributeValue", s, private, template{{ck.CKA_ID, id[:]}})
	expect(c, s, template{{ck.CKA_ID, id[:]}, {ck.CKA_CLASS, ck.CKO_PRIVATE_KEY}}, private)

	expect(stranger, outside, template{}, otherPublic, public, certificate)
	expect(stranger, outside, template{{ck.CKA_PRIVATE, false}, {ck.CKA_CLASS, ck.CKO_PUBLIC_KEY}}, otherPublic, public)
	expect(stranger, outside, template{{ck.CKA_PRIVATE, true}})
	hsms := cluster.Client()
	for _, handle := range []uint64{private, temporary, hidden} {
		stranger.refused(ck.CKR_OBJECT_HANDLE_INVALID, "C_GetAttributeValue", outside, handle, query{{ck.CKA_LABEL, 100}})
		page, err := hsms.FindPublic(t.Context(), hsmproto.FindKeysRequest{Reference: new(handle &^ (1 << 63))})
		if err != nil || page.Total != 0 {
			t.Errorf("without a login, an HSM shows %+v, %v", page, err)
		}
	}

	var threads sync.WaitGroup // more than an HSM serves at once without a login
	for range 16 {
		own := stranger.open(readOnly)
		threads.Go(func() {
			for range 10 {
				_, err := stranger.call("C_FindObjectsInit", own, template{{ck.CKA_LABEL, label}})
				if _, ended := stranger.call("C_FindObjectsFinal", own); err != nil || ended != nil {
					t.Errorf("one of many searches without a login: %v, %v", err, ended)
					return
				}
			}
		})
	}
	threads.Wait()

	how := mechanism{kind: ck.CKM_ECDSA_SHA256}
	c.must("C_SignInit", s, how, private)
	stranger.must("C_VerifyInit", outside, how, public)
	stranger.must("C_Verify", outside, "text", c.must("C_Sign", s, "text", enough)[0])
	stranger.refused(ck.CKR_USER_NOT_LOGGED_IN, "C_VerifyInit", outside, how, private)
	stranger.refused(ck.CKR_USER_NOT_LOGGED_IN, "C_DestroyObject", stranger.open(readWrite), public)
}

// certify stores a certificate for a SubjectPublicKeyInfo, without an ID.
func (c *client) certify(s uint64, label string, info []byte, private bool) uint64 {
	c.t.Helper()
	public, err := x509.ParsePKIXPublicKey(info)
	if err != nil {
		c.t.Fatal(err)
	}
	issuer, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		c.t.Fatal(err)
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, issuer)
	if err != nil {
		c.t.Fatal(err)
	}
	return c.must("C_CreateObject", s, template{
		{ck.CKA_CLASS, ck.CKO_CERTIFICATE}, {ck.CKA_CERTIFICATE_TYPE, ck.CKC_X_509}, {ck.CKA_TOKEN, true}, {ck.CKA_LABEL, label},
		{ck.CKA_PRIVATE, private}, {ck.CKA_VALUE, der},
	})[0].(uint64)
}
