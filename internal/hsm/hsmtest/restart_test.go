package hsmtest_test

import (
	"testing"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmtest"
	"keyward/internal/keywardtest/must"
)

// TestEverythingRestarts checks that acknowledged changes survive if all processes are killed at once.
func TestEverythingRestarts(t *testing.T) {
	t.Parallel()
	cluster := hsmtest.Start(t, 2)
	cluster.Activate("alice")
	client := cluster.Client()
	_, err := client.Login(t.Context(), hsmtest.User("alice"))
	must.Do(t, err)
	generate(t, client)
	sealed, err := client.Encrypt(t.Context(), crypt([]byte("text")))
	must.Do(t, err)
	for _, h := range cluster.Hsms {
		h.Kill()
	}
	for _, h := range cluster.Hsms {
		h.Start()
	}
	cluster.AwaitLogins(client)
	text, err := client.Decrypt(t.Context(), crypt(sealed))
	if err != nil || string(text) != "text" {
		t.Errorf("%q, %v", text, err)
	}
	users, err := client.Users(t.Context())
	if err != nil || len(users.Users) != 3 {
		t.Errorf("%v, %v", users.Users, err)
	}
	keys, err := client.FindKeys(t.Context(), hsmproto.FindKeysRequest{})
	if err != nil || keys.Total != 1 {
		t.Errorf("%d keys, %v", keys.Total, err)
	}
}
