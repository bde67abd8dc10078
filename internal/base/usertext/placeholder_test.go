package usertext_test

import (
	"testing"

	"keyward/internal/base/usertext"
)

func TestIsPlaceholder(t *testing.T) {
	for _, text := range []string{
		"${SEAL_PASSPHRASE}", "${seal:-}\n", "$SEAL_PASSPHRASE", "$(SEAL_PASSPHRASE)", "$(cat /run/secrets/seal)",
		`"{{ vault_seal }}"`, "{{.Values.seal}}", "${{ secrets.SEAL }}", "prod-${SEAL_PASSPHRASE}", "#{Seal.Secret}",
		"<your passphrase>", "<no value>", "<%= @seal %>", "%SEAL_PASSPHRASE%", "@SEAL@", "__SEAL_PASSPHRASE__",
		"changeme-changeme", "REPLACE_ME", "op://prod/keyward/seal", "vault:secret/keyward#seal", "            ",
	} {
		if !usertext.IsPlaceholder([]byte(text)) {
			t.Errorf("%q is accepted", text)
		}
	}

	for _, text := range []string{
		"correct horse battery staple", "5d1c0e7a9b3f2c41e88a07d6b2f9134c", "x7$(Qm<ab>{{9%ABCD%$KLM!",
		"$2b$12$abcdefghijklmnop", "nobody will change me", "<\x00\xff random bytes>",
	} {
		if usertext.IsPlaceholder([]byte(text)) {
			t.Errorf("%q is rejected", text)
		}
	}
}
