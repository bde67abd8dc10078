package setup

import (
	"errors"
	"testing"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
)

func TestPlaceholderIsNoRecoveryPassphrase(t *testing.T) {
	unfilled := secret.FromString("{{ recovery_passphrase }}\n")
	h := &host{passphrase: passphrasePlan{stored: unfilled}}
	if err := h.checkStoredPassphrase(); !errors.Is(err, rootkey.ErrPlaceholder) {
		t.Errorf("a stored passphrase: %v", err)
	}

	h.passphrase.isNew = true // as with --change-passphrase
	if err := h.checkStoredPassphrase(); err != nil {
		t.Errorf("a passphrase that is being replaced: %v", err)
	}
	if err := h.checkPassphrase(unfilled); !errors.Is(err, rootkey.ErrPlaceholder) {
		t.Errorf("a new passphrase: %v", err)
	}
}
