package rootkey_test

import (
	"testing"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/keywardtest/must"
)

func TestCheckStrength(t *testing.T) {
	for text, weak := range map[string]bool{
		"password1234":                      true,
		"Password1234!\r\n":                 true,
		"passwordpasswordpassword":          true,
		"abcdefghijklmnopqrstuvwxyz9876543": true,
		"мойпарольсекрет":                   true,
		"5d1c0e7a9b3f2c41e88a07d6b2f9134c":  false,
		"gravel onion tulip ferry moss elk": false,
	} {
		sealer := must.Get(rootkey.Passphrase(secret.FromString(text)))
		sealer = rootkey.OrPassphrase(rootkey.Beside(sealer, rootkey.KeyFile("seal.key")), nil)
		if err := rootkey.CheckStrength(sealer); (err != nil) != weak {
			t.Errorf("%q: got %v, want weak = %t", text, err, weak)
		}
	}
}
