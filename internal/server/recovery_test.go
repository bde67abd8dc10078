package server

import (
	"errors"
	"testing"

	"keyward/internal/installation"
)

// start opens an installation and its endpoint.
func start(t *testing.T, c Config) (*standalone, error) {
	t.Helper()
	i, err := open(t.Context(), c)
	if err != nil {
		return nil, err
	}
	return i, i.listen(t.Context())
}

// wantStart checks the error of a start, which is nil or a sentinel.
func wantStart(t *testing.T, what string, c Config, want error) (accessKeyID string) {
	t.Helper()
	i, err := start(t, c)
	if i != nil {
		accessKeyID = i.accessKeyID
		err = errors.Join(err, i.close())
	}
	if !errors.Is(err, want) {
		t.Errorf("%s: %v, want %v", what, err, want)
	}
	return accessKeyID
}

// TestRecoveryOfAStoppedInstallation recovers access to a directory with an SQLite database on which no process runs.
func TestRecoveryOfAStoppedInstallation(t *testing.T) {
	config := testConfig(t)
	id := wantStart(t, "the first start", config, nil)
	if _, err := installation.Recover(t.Context(), installation.Config{Data: config.Data, Log: config.Log}, installation.RecoveryRequest{}); err != nil {
		t.Fatal(err)
	}
	if again := wantStart(t, "the next start", config, nil); again == id {
		t.Error("the access key is the old one")
	}
}
