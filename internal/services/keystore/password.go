package keystore

import (
	"crypto/rand"
	"errors"
	"fmt"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
)

// passwordLength is the length of generated passwords, the maximum that HSMs accept.
const passwordLength = 32

const alphanumeric = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

// newPassword returns 32 random alphanumeric characters. It discards bytes that would make some characters more likely.
func newPassword() secret.Bytes {
	const fair = 256 - 256%len(alphanumeric)
	password := make([]byte, 0, passwordLength)
	var draw [2 * passwordLength]byte
	for len(password) < passwordLength {
		_, _ = rand.Read(draw[:]) // rand.Read never returns an error
		for _, b := range draw {
			if int(b) < fair && len(password) < passwordLength {
				password = append(password, alphanumeric[int(b)%len(alphanumeric)])
			}
		}
	}
	clear(draw[:])
	return secret.New(password)
}

// Purposes for sealing include the store's ID, so that a secret opens only for its own store.
func purposePassword(id string) string   { return "keystore password " + id }
func purposeCredential(id string) string { return "keystore proxy credential " + id }
func purposeClient(id string) string     { return "keystore client " + id }

func sealPassword(sealer rootkey.Key, id string, password secret.Bytes) ([]byte, error) {
	sealed, err := sealer.Seal(purposePassword(id), password.Expose())
	if err != nil {
		return nil, fmt.Errorf("sealing the password of %s: %w", id, err)
	}
	return sealed, nil
}

// openPassword returns an empty secret if sealed is empty.
func openPassword(sealer rootkey.Key, id string, sealed []byte) (secret.Bytes, error) {
	if len(sealed) == 0 {
		return secret.Bytes{}, nil
	}
	plain, err := sealer.Open(purposePassword(id), sealed)
	if err != nil {
		return secret.Bytes{}, fmt.Errorf("opening the password of %s: %w", id, err)
	}
	return secret.New(plain), nil
}

// Logins returns the credentials with which a store would log in to its cluster, in the order in which it would try them. With an error, it
// also returns those whose password does not open.
func Logins(sealer rootkey.Key, r *Record) (all []hsmclient.Credentials, err error) {
	client, err := sealer.Open(purposeClient(r.ID), r.Client)
	clear(client)
	for _, sealed := range [][]byte{r.Candidate, r.Password} {
		if len(sealed) == 0 {
			continue
		}
		password, closed := openPassword(sealer, r.ID, sealed)
		all = append(all, hsmclient.Credentials{User: kmsuser, Role: hsmproto.RoleCryptoUser, Password: password, Exclusive: true})
		err = errors.Join(err, closed)
	}
	return all, err
}
