package rootkey

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"keyward/internal/base/crypto/stretch"
	"keyward/internal/base/durable"
	"keyward/internal/base/gitignore"
	"keyward/internal/base/secret"
	"keyward/internal/base/usertext"
)

// PassphraseVariable is the environment variable that ChooseSealer reads the passphrase from.
const PassphraseVariable = "KEYWARD_SEAL_PASSPHRASE"

// Length limits of a passphrase, in bytes.
const (
	MinPassphrase = 12
	MaxPassphrase = 1024
)

// A Sealer provides the key that seals the root key file, from what the operator holds: a key file, a passphrase or access to another KMS.
type Sealer interface {
	// Kind describes the sealer in the root key file and in error messages, for example "key file".
	Kind() string
	// NewKey returns the 32-byte key for a new root key file with this salt. The file also gets stored, which may be nil. root is the key that
	// will be sealed. With create, NewKey creates the operator's key file if that is missing.
	NewKey(root Key, salt []byte, create bool) (key secret.Bytes, stored []byte, err error)
	// ExistingKey returns the 32-byte key for an existing root key file with this salt, and with what NewKey returned as stored. It returns
	// ErrWrongSeal if another sealer of the same kind made stored.
	ExistingKey(salt, stored []byte) (secret.Bytes, error)
	// FormerKeys yields the keys that earlier releases derived from the same input. They are tried if ExistingKey's does not open the file.
	FormerKeys(salt []byte) iter.Seq2[secret.Bytes, error]
}

// A Versatile sealer may also open seals of other kinds than its own, because the names in a kind can change while the key stays.
type Versatile interface {
	// For returns the sealer to try on a seal of another kind, or nil.
	For(kind string) Sealer
}

// KeyFile returns a sealer that uses 32 random bytes in the file at path, or their text as hex digits or base64. NewKey can create this file.
// Keep it apart from backups of the data: both together open everything.
func KeyFile(path string) Sealer { return keyFile(path) }

type keyFile string

func (keyFile) Kind() string { return "key file" }

func (k keyFile) NewKey(_ Key, _ []byte, create bool) (key secret.Bytes, stored []byte, err error) {
	key, err = k.ExistingKey(nil, nil)
	if !create || !errors.Is(err, os.ErrNotExist) {
		return key, nil, err
	}
	made := random(size)
	if err := durable.WriteFile(string(k), made); err != nil {
		return secret.Bytes{}, nil, fmt.Errorf("making the key file: %w", err)
	}
	_ = gitignore.File(string(k)) // a read-only .gitignore must not prevent a recovery
	return secret.New(made), nil, nil
}

func (k keyFile) ExistingKey(_, _ []byte) (secret.Bytes, error) {
	content, err := ReadPrivate(string(k))
	if errors.Is(err, fs.ErrNotExist) && keyText.MatchString(string(k)) {
		return secret.Bytes{}, errors.New("specify the path of a key file, not the key itself")
	}
	if err != nil {
		return secret.Bytes{}, fmt.Errorf("reading the key file: %w", err)
	}
	key, err := parseKey(content.Expose())
	if err != nil {
		return secret.Bytes{}, fmt.Errorf("the key file %s %w", string(k), err)
	}
	return secret.New(key), nil
}

// KeyOfFile returns the sealer of a key file that another process has read.
func KeyOfFile(key secret.Bytes) (Sealer, error) {
	if key.Len() != size {
		return nil, fmt.Errorf("the key in the key file is %d bytes long, not %d", size, key.Len())
	}
	return readKey{key: key}, nil
}

type readKey struct {
	keyFile // for its kind
	key     secret.Bytes
}

func (r readKey) NewKey(Key, []byte, bool) (secret.Bytes, []byte, error) {
	key, err := r.ExistingKey(nil, nil)
	return key, nil, err
}

// ExistingKey returns a copy, which the caller wipes.
func (r readKey) ExistingKey(_, _ []byte) (secret.Bytes, error) {
	return secret.New(slices.Clone(r.key.Expose())), nil
}

// keyText matches the output of openssl rand -hex 32 and openssl rand -base64 32, which errors must not repeat.
var keyText = regexp.MustCompile(`^([0-9A-Fa-f]{64}|[A-Za-z0-9+/]{43}=)$`)

func (keyFile) FormerKeys([]byte) iter.Seq2[secret.Bytes, error] {
	return func(func(secret.Bytes, error) bool) {}
}

// parseKey returns the key in a key file. A file of 32 bytes is the key itself. Others are text, as "openssl rand -hex 32" and
// "openssl rand -base64 32" write it.
func parseKey(content []byte) ([]byte, error) {
	if len(content) == size {
		return content, nil
	}
	wrong := fmt.Errorf("holds %d bytes: it needs 32 random bytes, or the output of openssl rand -hex 32", len(content))
	text, err := usertext.Decode(content)
	if err != nil {
		return nil, wrong
	}
	digits := strings.Join(strings.Fields(string(text)), "")
	if key, err := hex.DecodeString(digits); err == nil && len(key) > 0 {
		if len(key) != size {
			return nil, fmt.Errorf("holds the hex digits of %d bytes, not 32: generate it with openssl rand -hex 32", len(key))
		}
		return key, nil
	}
	key, err := base64.RawStdEncoding.DecodeString(plainBase64.Replace(digits))
	if err != nil || len(key) != size {
		return nil, wrong
	}
	return key, nil
}

// plainBase64 turns both alphabets of base64 into the standard one without padding.
var plainBase64 = strings.NewReplacer("-", "+", "_", "/", "=", "")

// maxInput limits the size of a key file or passphrase file. UTF-16 doubles the size of a passphrase.
const maxInput = 4 * MaxPassphrase

// ReadPrivate reads a file. It returns an error if others have any access to it, or the group, unless root gave the group read access:
// systemd and Kubernetes do that for credentials of a service that does not run as root. It also tries to sync the file, which
// may be a fresh copy.
func ReadPrivate(path string) (secret.Bytes, error) { return ReadPrivateUpTo(path, maxInput) }

// ReadPrivateUpTo is ReadPrivate for a file of at most limit bytes.
func ReadPrivateUpTo(path string, limit int) (secret.Bytes, error) {
	in, err := os.Open(path)
	if err != nil {
		return secret.Bytes{}, err
	}
	info, err := in.Stat()
	if err == nil && info.IsDir() {
		err = fmt.Errorf("%s is a directory, not a file", path)
	} else if err == nil && !isPrivate(info) {
		err = fmt.Errorf("%s can be read by others (mode %04o): change its mode to 0600", path, info.Mode().Perm())
	}
	var data []byte
	if err == nil {
		data, err = io.ReadAll(io.LimitReader(in, int64(limit)+1))
	}
	if err == nil && len(data) > limit {
		err = fmt.Errorf("%s is larger than %d bytes: check that it is the correct file", path, limit)
	}
	if err == nil {
		_ = durable.Adopt(path) // people must be able to leave a dying disk
	}
	return secret.New(data), errors.Join(err, in.Close())
}

func isPrivate(info fs.FileInfo) bool {
	open := info.Mode().Perm() & 0o077
	owner, ok := info.Sys().(*syscall.Stat_t)
	sharedByRoot := open == 0o040 && ok && owner.Uid == 0
	return open == 0 || sharedByRoot
}

// Passphrase returns a sealer that derives its key from a passphrase with PBKDF2-HMAC-SHA-512. saved is the content of a file or variable;
// see usertext.Secret.
func Passphrase(saved secret.Bytes) (Sealer, error) {
	p := passphrase{saved, secret.New(usertext.Secret(saved.Expose())), iterations}
	if saved.Len() < MinPassphrase { // earlier releases also counted a line end
		return nil, errShort
	}
	if p.text.Len() > MaxPassphrase {
		return nil, fmt.Errorf("the passphrase is longer than %d bytes", MaxPassphrase)
	}
	return p, nil
}

var errShort = fmt.Errorf("the passphrase is shorter than %d bytes", MinPassphrase)

type passphrase struct {
	saved, text secret.Bytes
	iterations  int
}

func (p passphrase) Kind() string { return fmt.Sprintf("passphrase (PBKDF2-SHA512, %d)", p.iterations) }

func (p passphrase) NewKey(_ Key, salt []byte, _ bool) (key secret.Bytes, stored []byte, err error) {
	if p.text.Len() < MinPassphrase {
		return secret.Bytes{}, nil, errShort
	}
	key, err = p.ExistingKey(salt, nil)
	return key, nil, err
}

func (p passphrase) ExistingKey(salt, _ []byte) (secret.Bytes, error) {
	return p.stretch(string(p.text.Expose()), salt)
}

// FormerKeys yields three to five keys. Each takes as long as ExistingKey, about half a second.
func (p passphrase) FormerKeys(salt []byte) iter.Seq2[secret.Bytes, error] {
	text, saved := string(p.text.Expose()), string(p.saved.Expose())
	forms := []string{
		text,
		saved,                            // from a variable
		strings.TrimRight(saved, "\r\n"), // from a file
		text + "\n",                      // from a variable that had a line end
		text + "\r\n",
		"\ufeff" + text, // from a file that had a byte order mark
	}
	return func(yield func(secret.Bytes, error) bool) {
		for i, form := range forms {
			if !slices.Contains(forms[:i], form) && i > 0 && !yield(p.stretch(form, salt)) {
				return
			}
		}
	}
}

func (p passphrase) stretch(text string, salt []byte) (secret.Bytes, error) {
	key, err := stretch.Key(text, salt, p.iterations, size)
	return secret.New(key), err
}

// ChooseSealer returns the sealer that the operator configured. It uses the passphrase in passphraseFile if that is set, then the one in
// KEYWARD_SEAL_PASSPHRASE, and otherwise the key file. Beside a passphrase, the key file also opens a root key, but never seals a new one.
func ChooseSealer(keyFile, passphraseFile string) (Sealer, error) {
	saved, source := secret.FromString(os.Getenv(PassphraseVariable)), PassphraseVariable
	if passphraseFile != "" {
		var err error
		saved, err = ReadPrivate(passphraseFile)
		if errors.Is(err, fs.ErrNotExist) { // its name may be the passphrase
			return nil, fmt.Errorf("reading the passphrase: specify the path of a file that contains the passphrase: %w", fs.ErrNotExist)
		}
		if err != nil {
			return nil, fmt.Errorf("reading the passphrase: %w", err)
		}
		source = passphraseFile
	} else if saved.Empty() {
		return KeyFile(keyFile), nil
	}
	sealer, err := Passphrase(saved)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", source, err)
	}
	if keyFile == "" {
		return sealer, nil
	}
	return Beside(sealer, KeyFile(keyFile)), nil
}
