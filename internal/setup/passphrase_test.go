package setup

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"keyward/internal/base/secret"
	"keyward/internal/keywardtest/must"
)

// typist types back the passphrase that it was shown, after a number of mistakes.
type typist struct {
	Terminal
	mistakes int
	shown    string
}

func (o *typist) Reveal(_ context.Context, _ string, value secret.Bytes) error {
	o.shown = string(value.Expose())
	return nil
}

func (o *typist) Passphrase(context.Context, string) (secret.Bytes, error) {
	if o.mistakes > 0 {
		o.mistakes--
		return secret.New([]byte(o.shown + "0")), nil
	}
	return secret.New([]byte(o.shown)), nil
}

func TestNewPassphraseIsTypedBack(t *testing.T) {
	for mistakes := range maxAttempts + 1 {
		operator := &typist{mistakes: mistakes}
		h := newHost()
		h.Terminal = operator
		h.passphrase.isNew = true

		err := h.askPassphrase(t.Context())
		if (err == nil) != (mistakes < maxAttempts) {
			t.Errorf("after %d mistakes, the error is %v", mistakes, err)
		}
		if err == nil && string(h.passphrase.text.Expose()) != operator.shown {
			t.Errorf("after %d mistakes, the passphrase differs from the one that was shown", mistakes)
		}
	}
}

func TestPreviousPassphraseIsKept(t *testing.T) {
	file := filepath.Join(t.TempDir(), "backup-passphrase")
	must.Do(t, os.WriteFile(file, []byte("the previous one"), 0o400))

	h := newHost()
	h.passphrase = passphrasePlan{
		file:   file,
		stored: secret.New([]byte("the previous one")),
		text:   secret.New([]byte("the restored one")),
	}
	must.Value(h.storePassphrase())(t)

	wantFile(t, file, "the restored one")
	wantFile(t, file+"."+replacedPrefix+"*", "the previous one")
}
