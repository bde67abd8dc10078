package selfcheck

import (
	"context"
	"testing"

	"keyward/internal/installation"
	"keyward/internal/storage/postgres"
)

// TestLoginAtFullServer checks that a full server neither begins nor ends the report of refused logins.
func TestLoginAtFullServer(t *testing.T) {
	data := &installation.Installation{TryLogin: func(context.Context) error { return postgres.ErrFull }}
	for _, before := range []string{"", "wrong password"} {
		process := &Checker{Config: Config{Data: data}, login: loginState{refusal: before}}
		process.tryLogin(t.Context(), true)
		if process.login.refusal != before {
			t.Errorf("the refusal %q became %q", before, process.login.refusal)
		}
	}
}
