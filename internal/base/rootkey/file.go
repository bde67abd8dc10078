package rootkey

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"keyward/internal/base/durable"
	"keyward/internal/base/secret"
)

// Errors of Create and Open.
var (
	// ErrExists is returned by Create if a root key file exists. Overwriting it would lose all sealed data.
	ErrExists = errors.New("a root key file already exists")
	// ErrMissing is returned by Open if there is no root key file. A new root key could not open existing data.
	ErrMissing = errors.New("there is no root key file")
	// ErrWrongSeal is returned by Open if the sealer does not open the file, or the file was modified.
	ErrWrongSeal = errors.New("this seal does not open the root key")
	// ErrDamaged is returned by Open if the file cannot be parsed, or its list of seals is not authentic.
	ErrDamaged = errors.New("the root key file is corrupted")
)

const (
	oneSeal     = 1 // version of a file with one seal, which all releases read
	manySeals   = 2 // version of a file with a list of seals
	rotated     = 3 // version of a file with more than one secret
	proving     = 4 // version of a file with a proofRule
	saltSize    = 32
	maxFileSize = 64 << 10
)

// file is the JSON in a root key file.
type file struct {
	Version int `json:"version"`
	entry       // only in version 1; parse moves it to Seals

	// Later versions have the other fields. All seals hold the same root key, and MAC authenticates them under its newest secret.
	Seals []entry `json:"seals,omitempty"`
	Last  int     `json:"last,omitempty"` // the highest ID so far; IDs are not used again
	MAC   []byte  `json:"mac,omitempty"`

	// Only after a rotation.
	Secrets int    `json:"secrets,omitempty"` // the number of the newest one
	Earlier []byte `json:"earlier,omitempty"` // all others, under the newest

	proofRule
}

// secrets returns how many secrets the root key has.
func (f *file) secrets() int { return max(f.Secrets, 1) }

// entry is the root key under one seal. Kind and Salt are authenticated with Sealed.
type entry struct {
	ID     int    `json:"id,omitempty"`   // 1 in version 1
	Kind   string `json:"seal,omitempty"` // Sealer.Kind
	Salt   []byte `json:"salt,omitempty"`
	Sealed []byte `json:"sealed,omitempty"` // the first secret

	Stored []byte `json:"key,omitempty"` // from Sealer.NewKey; not in version 1

	// Earlier releases ignore these two, and drop them when they change the list.
	Public []byte `json:"public,omitempty"` // see recipient
	Proof  []byte `json:"proof,omitempty"`

	Newest []byte `json:"newest,omitempty"` // the newest secret, encrypted to Public; only after a rotation

	// Strict is set if the seal was created in version 4. Its header keeps it out of earlier versions, of which the first has no MAC.
	Strict bool `json:"strict,omitempty"`
}

// Create generates a root key and writes it to path, sealed. It returns ErrExists if the file exists.
func Create(path string, sealer Sealer) (*Ring, error) {
	if _, err := os.Lstat(path); err == nil {
		return nil, fmt.Errorf("%w: %s", ErrExists, path)
	} else if !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("creating the root key: %w", err)
	}
	key, sealed, err := generate(sealer, true)
	if err == nil {
		err = durable.WriteFile(path, sealed)
	}
	if err != nil {
		return nil, fmt.Errorf("creating the root key: %w", err)
	}
	return key, nil
}

// Generate returns a new root key in the form of a root key file. Unlike Create, it never creates the operator's key file: several
// nodes need the same one.
func Generate(sealer Sealer) (sealed []byte, err error) {
	_, sealed, err = generate(sealer, false)
	if err != nil {
		return nil, fmt.Errorf("creating the root key: %w", err)
	}
	return sealed, nil
}

// generate returns a new root key, and the content of its file. See Sealer.NewKey for create.
func generate(sealer Sealer, create bool) (*Ring, []byte, error) {
	if err := checkFIPSMode(); err != nil {
		return nil, nil, err
	}
	return newFile([]root{{secret.New(random(size))}}, proofRule{ProvenFrom: FirstSecret.Number}, sealer, create)
}

// newFile returns the content of a file with a new seal, followed by the kept ones. See Sealer.NewKey for create.
func newFile(secrets []root, rule proofRule, sealer Sealer, create bool, kept ...entry) (*Ring, []byte, error) {
	f := &file{proofRule: rule}
	e, opener, err := f.nextEntry(secrets, sealer, create)
	if err != nil {
		return nil, nil, err
	}
	f.Seals, f.Last = []entry{e}, e.ID
	for _, e := range kept {
		f.Last++
		e.ID = f.Last
		f.Seals = append(f.Seals, e)
	}
	content, err := (&Seals{file: f, secrets: secrets}).Content()
	return newRing(secrets, rule, opener), content, err
}

func random(n int) []byte {
	b := make([]byte, n)
	if _, err := rand.Read(b); err != nil {
		panic(err) // crypto/rand never returns an error
	}
	return b
}

// nextEntry returns the root key under another seal. See Sealer.NewKey for create.
func (f *file) nextEntry(secrets []root, sealer Sealer, create bool) (entry, *recipient, error) {
	e := entry{ID: f.Last + 1, Kind: sealer.Kind(), Salt: random(saltSize), Strict: f.isSet()}
	key, stored, err := sealer.NewKey(secrets[0], e.Salt, create)
	if err != nil {
		return e, nil, err
	}
	e.Stored = stored
	defer key.Wipe()
	entryKey := e.key(key)
	defer entryKey.Wipe()
	e.Sealed, err = seal(entryKey, e.header(), secrets[0].secret.Expose())
	if err != nil {
		return e, nil, err
	}
	pair, err := e.recipient(key)
	if err == nil {
		e.publish(secrets[0], pair)
		err = e.deliver(secrets)
	}
	return e, pair, err
}

// key derives the entry's encryption key from the sealer's key, which may have other uses.
func (e *entry) key(sealers secret.Bytes) secret.Bytes {
	return expand(sealers, "keyward root key file v1")
}

// header returns the additional authenticated data of Sealed. It has the first version of the file that may contain the entry.
func (e *entry) header() []byte {
	version := oneSeal
	if e.Strict {
		version = proving
	}
	return fmt.Appendf(nil, "keyward root key file\x00%d\x00%s\x00%x", version, e.Kind, e.Salt)
}

func encode(f *file) ([]byte, error) {
	content, err := json.MarshalIndent(f, "", "  ")
	return append(content, '\n'), err
}

// Open reads the root key file at path. It returns ErrMissing if there is no file and ErrWrongSeal if the sealer does
// not open it.
func Open(path string, sealer Sealer) (*Ring, error) {
	data, err := Read(path)
	if err != nil {
		return nil, err
	}
	key, err := Unseal(data, sealer)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return key, nil
}

// Unseal opens the content of a root key file. It returns ErrWrongSeal if the sealer does not open it.
func Unseal(data []byte, sealer Sealer) (*Ring, error) {
	seals, err := OpenSeals(data, sealer)
	if err != nil {
		return nil, err
	}
	return seals.ring, nil
}

// open returns the first secret and the seal's key pair. It returns ErrWrongSeal if the sealer's key does not open the entry. It wipes the
// sealer's key.
func (e *entry) open(sealers secret.Bytes) (root, *recipient, error) {
	defer sealers.Wipe()
	key := e.key(sealers)
	defer key.Wipe()
	plain, err := open(key, e.header(), e.Sealed)
	if err != nil {
		return root{}, nil, ErrWrongSeal
	}
	if len(plain) != size {
		return root{}, nil, fmt.Errorf("the root key has %d bytes instead of %d", len(plain), size)
	}
	pair, err := e.recipient(sealers)
	return root{secret.New(plain)}, pair, err
}

// Read returns the content of the root key file at path, or ErrMissing.
func Read(path string) ([]byte, error) {
	in, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%w: %s", ErrMissing, path)
	}
	if err != nil {
		return nil, fmt.Errorf("opening the root key: %w", err)
	}
	data, err := io.ReadAll(io.LimitReader(in, maxFileSize+1))
	if err := errors.Join(err, in.Close()); err != nil {
		return nil, fmt.Errorf("reading the root key: %w", err)
	}
	return data, nil
}

func parse(data []byte) (*file, error) {
	if len(data) > maxFileSize {
		return nil, fmt.Errorf("the root key file is larger than %d bytes", maxFileSize)
	}
	var f file
	if err := json.Unmarshal(data, &f); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	switch f.Version {
	case oneSeal:
		f.ID = 1
		f.Seals, f.Last, f.entry = []entry{f.entry}, 1, entry{}
	case manySeals, rotated, proving:
	default:
		return nil, fmt.Errorf("root key file version %d is not supported; this binary reads versions up to %d", f.Version, proving)
	}
	neverRotated := f.Secrets == 0 && f.Version != rotated
	validRotation := f.Secrets >= 2 && f.Secrets <= maxFileSize && slices.Contains([]int{rotated, proving}, f.Version)
	if !neverRotated && !validRotation {
		return nil, fmt.Errorf("%w: %d secrets in version %d", ErrDamaged, f.Secrets, f.Version)
	}
	needsProofs := f.isSet() || slices.ContainsFunc(f.Seals, func(e entry) bool { return e.Strict })
	if needsProofs && f.Version != proving {
		return nil, fmt.Errorf("%w: it requires integrity tags, but has version %d", ErrDamaged, f.Version)
	}
	if len(f.Seals) == 0 {
		return nil, fmt.Errorf("%w: it has no seal", ErrDamaged)
	}
	for _, e := range f.Seals {
		if len(e.Salt) != saltSize {
			return nil, fmt.Errorf("%w: a salt of %d bytes", ErrDamaged, len(e.Salt))
		}
	}
	return &f, nil
}
