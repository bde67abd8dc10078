// Package keyholder plays the users who approve tokens, for tests.
package keyholder

import (
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/rsatest"
)

// Holder is a user with a key pair for approvals.
type Holder struct {
	Name string
	role hsmproto.Role
	key  *rsa.PrivateKey
}

// New generates a key pair for a crypto user.
func New(name string) Holder {
	return Holder{name, hsmproto.RoleCryptoUser, rsatest.Key(2048)}
}

// NewAdmin generates a key pair for an admin.
func NewAdmin(name string) Holder {
	h := New(name)
	h.role = hsmproto.RoleAdmin
	return h
}

// Registration returns the request that registers the public key.
func (h Holder) Registration() hsmproto.RegisterKeyRequest {
	data := hsmproto.NewRegistration()
	digest := sha256.Sum256(data)
	return hsmproto.RegisterKeyRequest{PublicKey: must.Get(x509.MarshalPKIXPublicKey(h.key.Public())), Data: data, Signature: h.sign(digest[:])}
}

// Approve returns a token with the holders' signatures.
func Approve(token hsmproto.TokenReply, holders ...Holder) *hsmproto.Approval {
	a := &hsmproto.Approval{Token: token.Digest()}
	for _, h := range holders {
		a.Signatures = append(a.Signatures, hsmproto.Signature{User: h.Name, Role: h.role, Value: h.sign(a.Token)})
	}
	return a
}

func (h Holder) sign(digest []byte) []byte {
	return must.Get(rsa.SignPKCS1v15(nil, h.key, crypto.SHA256, digest))
}
