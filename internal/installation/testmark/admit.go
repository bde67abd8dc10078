// Package testmark keeps test features away from real keys. An installation is for tests if it has
// the mark, which it gets from a first startup with --dev or from Set. Every other one is real.
package testmark

import (
	"errors"
	"fmt"
)

// Kind is what an installation is for.
type Kind int

// The kinds of installations.
const (
	New  Kind = iota // the next startup decides, or the installation cannot be read
	Test             // it has the mark
	Real
)

// Features are the test features that a startup requests.
type Features struct {
	Dev        bool
	SecretSeed string // the path of a seed file with key material or access keys, or ""
}

var (
	// ErrReal is returned if a real installation is started with test features.
	ErrReal = errors.New("this is a real installation, not one for tests")
	// ErrNeedsDev is returned for seeded secrets without --dev. They do not make a test installation
	// by themselves, because a leftover KEYWARD_SEED would then spoil one meant for production.
	ErrNeedsDev = errors.New("key material and access keys in a seed file require --dev")
)

// Admit returns an error unless an installation of a kind may start with the features.
func (f Features) Admit(kind Kind) error {
	switch {
	case kind == Real && f.Dev:
		return fmt.Errorf("%w, so it rejects --dev", ErrReal)
	case kind == Real && f.SecretSeed != "":
		return fmt.Errorf("%w, so it rejects the secrets in the seed file %s", ErrReal, f.SecretSeed)
	case f.SecretSeed != "" && !f.Dev:
		return fmt.Errorf("%s: %w", f.SecretSeed, ErrNeedsDev)
	}
	return nil
}
