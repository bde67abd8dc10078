package rootkey

import (
	"errors"
	"fmt"
	"os"

	"keyward/internal/base/usertext"
)

// ErrPlaceholder is returned by CheckFilled.
var ErrPlaceholder = errors.New("is blank or an unfilled placeholder such as ${NAME}, which anyone can guess")

var errPlaceholderPassphrase = fmt.Errorf("the passphrase %w", ErrPlaceholder)

// CheckFilled returns ErrPlaceholder if the secret that would make a new seal is a placeholder.
// Such a secret still opens an existing seal.
func CheckFilled(sealer Sealer) error {
	switch s := sealer.(type) {
	case passphrase:
		if usertext.IsPlaceholder(s.text.Expose()) {
			return errPlaceholderPassphrase
		}
	case keyFile:
		if s.isPlaceholder() {
			return fmt.Errorf("the content of %s %w", string(s), ErrPlaceholder)
		}
	case besides:
		return CheckFilled(s.Sealer)
	case prompting:
		return CheckFilled(s.Sealer)
	}
	return nil
}

// isPlaceholder recognizes one that happens to have the size of a key. It does not drain a pipe.
func (k keyFile) isPlaceholder() bool {
	if info, err := os.Stat(string(k)); err != nil || !info.Mode().IsRegular() || info.Size() != size {
		return false
	}

	content, err := ReadPrivate(string(k))
	defer content.Wipe()
	return err == nil && usertext.IsPlaceholder(content.Expose())
}
