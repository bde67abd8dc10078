package rootkey

import (
	"bytes"
	"errors"

	"keyward/internal/base/usertext"
)

// ErrWeakPassphrase is the warning of CheckStrength.
var ErrWeakPassphrase = errors.New("the passphrase is short or repetitive, and anyone with a copy of the data " +
	"can try to guess it offline: generate one with openssl rand -hex 16")

// minTrigrams is the number of three-character substrings in 20 characters.
const minTrigrams = 18

// CheckStrength returns ErrWeakPassphrase if the sealer is a passphrase of fewer than 20 characters,
// not counting repetitions and runs such as "1234". It has no dictionary, so a nil result does not
// show that a passphrase is strong. It returns ErrPlaceholder for a placeholder of any length.
func CheckStrength(sealer Sealer) error {
	switch s := sealer.(type) {
	case passphrase:
		if usertext.IsPlaceholder(s.text.Expose()) {
			return errPlaceholderPassphrase
		}
		return s.checkStrength()
	case besides:
		return CheckStrength(s.Sealer)
	case prompting:
		return CheckStrength(s.Sealer)
	default:
		return nil
	}
}

func (p passphrase) checkStrength() error {
	text := bytes.Runes(p.text.Expose())
	defer clear(text)
	trigrams := make(map[[3]rune]bool)
	defer clear(trigrams)

	for i := range len(text) - 2 {
		trigram := [3]rune(text[i:])
		if isRun := trigram[1]-trigram[0] == trigram[2]-trigram[1]; !isRun {
			trigrams[trigram] = true
		}
	}

	if len(trigrams) < minTrigrams {
		return ErrWeakPassphrase
	}
	return nil
}
