//go:build long

package bench

import (
	"flag"
	"os"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
)

var connections = flag.Int("connections", 64, "the number of connections to each server")

// baselineVariable names the program of another version, which then gets rows of its own.
const baselineVariable = "KEYWARD_BASELINE"

// withBaseline returns the side for this version, and one for the baseline if there is one. newSide starts a program; "" is this version.
func withBaseline(name string, references []*side, newSide func(name, binary string) *side) []*side {
	ours := newSide(name, "")
	ours.against = references
	binary := os.Getenv(baselineVariable)
	if binary == "" {
		return []*side{ours}
	}
	baseline := newSide(name+", baseline", binary)
	baseline.against = references[:1]
	ours.against = slices.Concat(references, []*side{baseline})
	return []*side{ours, baseline}
}

// BenchmarkEncrypt compares bursts of Encrypt in both kinds of key store with the durable bare server and with Vault.
func BenchmarkEncrypt(b *testing.B) {
	sample := startTarget(b, keywardtest.Options{Args: []string{"--empty"}}, false)
	size := sample.eventSize(b)
	sides := append([]*side{bareSide(b, "durable bare", netHTTP, sample, size)}, vaultSides(b, "aes256-gcm96", "encrypt", map[string]any{"plaintext": plaintext})...)
	sample.Stop()
	references := slices.Clone(sides)
	for n, name := range []string{"default store", "key store"} {
		sides = append(sides, withBaseline(name, references, func(name, binary string) *side {
			return startTarget(b, keywardtest.Options{Binary: binary}, n == 1).side(b, name, *connections)
		})...)
	}
	compare(b, sides...)
}

// BenchmarkSign compares Sign with an RSA-2048 key of the default store with Go's own loop and with Vault.
func BenchmarkSign(b *testing.B) {
	loop := signingLoop()
	ours := withBaseline("default store", []*side{loop}, func(name, binary string) *side {
		t := startTarget(b, keywardtest.Options{Binary: binary, Args: []string{"--empty"}}, false)
		made, err := t.KMS().CreateKey(b.Context(), &kms.CreateKeyInput{KeySpec: types.KeySpecRsa2048, KeyUsage: types.KeyUsageTypeSignVerify})
		if err != nil {
			b.Fatal(err)
		}
		t.key, t.signs = *made.KeyMetadata.KeyId, true
		return t.side(b, name, *connections)
	})
	vault := vaultSides(b, "rsa-2048", "sign", map[string]any{"input": digest, "prehashed": true, "signature_algorithm": "pkcs1v15"})
	ours[0].against = append(ours[0].against, vault...)
	compare(b, slices.Concat([]*side{loop}, vault, ours)...)
}

// BenchmarkVariants compares Encrypt in the default store with the bare servers, for other settings and callers than BenchmarkEncrypt.
func BenchmarkVariants(b *testing.B) {
	newTarget := func(audit string) *target {
		return startTarget(b, keywardtest.Options{Args: []string{"--empty", "--audit", audit}}, false)
	}
	ruled, crowded, relaxed := newTarget("durable"), newTarget("durable"), newTarget("relaxed")
	plain, durable := bareSide(b, "bare", netHTTP, ruled, 0), bareSide(b, "durable bare", netHTTP, ruled, ruled.eventSize(b))
	durable.against = []*side{plain}
	rule(b, ruled.Installation, ruled.key)
	crowded.addCallers(b, 1000)
	compare(b, plain, durable, relaxed.side(b, "relaxed audit", *connections, plain),
		ruled.side(b, "20 statements, 10 grants", *connections, durable), crowded.side(b, "1,000 callers", *connections, durable))
}
