package rootkey

import (
	"errors"
	"slices"

	"keyward/internal/base/secret"
)

// OrPassphrase returns a sealer that works like s. If s does not open a root key that has a
// passphrase seal, it calls ask and tries the result. An empty passphrase skips that attempt.
func OrPassphrase(s Sealer, ask func() (secret.Bytes, error)) Sealer {
	if p, ok := s.(prompting); ok {
		s = p.Sealer
	}
	return prompting{s, ask}
}

type prompting struct {
	Sealer
	ask func() (secret.Bytes, error)
}

// For implements Versatile.
func (p prompting) For(kind string) Sealer { return sealerFor(p.Sealer, kind) }

func (p prompting) open(data []byte) (*Seals, error) {
	seals, failure := OpenSeals(data, p.Sealer)
	_, missing := p.Sealer.(unavailable)
	locked := missing || errors.Is(failure, ErrWrongSeal)
	if !locked || !hasPassphrase(data) {
		return seals, failure
	}

	typed, err := p.ask()
	if err != nil {
		return nil, err
	}
	if typed.Empty() {
		return nil, failure
	}

	sealer, err := Passphrase(typed)
	if err != nil {
		return nil, err
	}
	return OpenSeals(data, sealer)
}

func hasPassphrase(data []byte) bool {
	f, err := parse(data)
	return err == nil && slices.ContainsFunc((&Seals{file: f}).List(), Seal.IsPassphrase)
}
