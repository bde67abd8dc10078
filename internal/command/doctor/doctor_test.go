package doctor

import (
	"testing"

	"keyward/internal/command/cli"
	"keyward/internal/diagnosis"
)

// A key store that is connecting has no findings, but its keys cannot be used.
func TestDoctorIsNotGreenWhileAStoreConnects(t *testing.T) {
	for state, want := range map[string]error{diagnosis.StateWell: nil, diagnosis.StateBusy: cli.ExitStatus(cli.StatusUnexamined)} {
		store := diagnosis.KeyStore{Links: []diagnosis.Link{{Name: diagnosis.LinkStore, State: state}}}
		if got := outcome(diagnosis.Report{KeyStores: []diagnosis.KeyStore{store}}); got != want {
			t.Errorf("%s: got %v, want %v", state, got, want)
		}
	}
}
