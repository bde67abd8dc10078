//go:build long

package bench

import (
	"fmt"
	"net"
	"testing"

	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// BenchmarkLargeLists times single calls in a Region with 100,000 keys, each with an alias and a last use,
// and on a key with 10,000 grants.
func BenchmarkLargeLists(b *testing.B) {
	const keyCount, grantCount = 100_000, 10_000

	t := startTarget(b, keywardtest.Options{Args: []string{"--empty", "--quota", "keys=1000000"}}, false)
	t.Stop()
	must.Do(b, changeFolder(b, t.Data, func(opened *installation.Installation) {
		template := must.Get(opened.DB.KMS().Key(b.Context(), home, t.key))
		for first := 0; first < keyCount; first += 1000 {
			storeUsedKeys(b, opened, template, first, 1000)
		}
	}))
	t.Up()
	t.pids = processes(t.Installation)

	grant := members{"KeyId": t.key, "GranteePrincipal": adminARN, "Operations": []string{"Decrypt"}}
	var grants [][]byte
	for n := range grantCount {
		constraint := members{"EncryptionContextEquals": members{"volume": fmt.Sprint(n)}}
		grants = append(grants, t.repeat(b, "CreateGrant", with(grant, members{"Constraints": constraint}))()...)
	}
	load := must.Get(Dial(b.Context(), new(net.Dialer), t.address(), grants, 1))
	must.Get(load.RunCalls(grantCount))
	load.Close()
	awaitStartupChecks(b, t.Installation)

	for _, c := range []struct {
		name, operation string
		input           members
	}{
		{"ListKeys", "ListKeys", members{"Limit": 1000}},
		{"ListAliases", "ListAliases", members{"Limit": 100}},
		{"ListAliases-of-key", "ListAliases", members{"KeyId": t.key}},
		{"ListGrants", "ListGrants", members{"KeyId": t.key, "Limit": 100}},
		{"ListGrants-of-grantee", "ListGrants", members{"KeyId": t.key, "GranteePrincipal": adminARN}},
		{"Encrypt-with-grants", "Encrypt", members{"KeyId": t.key, "Plaintext": plaintext}},
		{"CreateGrant-named", "CreateGrant", with(grant, members{"Name": "again"})},
		{"FindKeys-first-page", "Keyward.FindKeys", members{"MaxResults": 5000}},
		{"FindKeys-by-text", "Keyward.FindKeys", members{"Text": "payments/4711", "MaxResults": 10}},
		{"FindKeys-by-date", "Keyward.FindKeys", members{"SortBy": "-CreationDate", "MaxResults": 5000}},
	} {
		b.Run(c.name, func(b *testing.B) {
			requests := t.repeat(b, c.operation, c.input)
			compare(b, &side{name: c.name, pids: t.pids, load: func() Result { return measure(b, t.address(), requests(), 1) }})
		})
	}
}
