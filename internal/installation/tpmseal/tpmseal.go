// Package tpmseal seals the root key with a TPM 2.0. The TPM encrypts the seal's key under its storage key, and the root key file has the
// result. Nothing is stored in the TPM.
//
// The seal is not bound to measurements of the boot (PCRs), because an update of the firmware would then stop the KMS.
package tpmseal

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/google/go-tpm/tpm2"
	"github.com/google/go-tpm/tpm2/transport"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
)

// Name is the name of the machine's TPM. Another one is named by Name, a colon and the path of its device or socket.
const Name = "tpm"

// defaultPath is the TPM behind Linux's resource manager, which lets programs share it and cleans up after killed programs.
const defaultPath = "/dev/tpmrm0"

// ErrTPM wraps all failures of the TPM.
var ErrTPM = errors.New("the TPM cannot be used")

const kind = "TPM "

// IsName reports whether a seal's name is that of a TPM.
func IsName(name string) bool { return name == Name || strings.HasPrefix(name, Name+":") }

// IsKind reports whether a rootkey.Seal's kind is that of a TPM.
func IsKind(k string) bool { return strings.HasPrefix(k, kind) }

type sealer struct {
	ctx  context.Context // ends the calls. rootkey.Sealer has none, because other sealers only read files.
	path string
	id   []byte // storageKey.id of the key for new seals
	// storedID is that of the key at persistentKey, or nil. Seals were made with it while the TPM had an owner's password.
	storedID []byte
}

// New returns a sealer that calls the named TPM until ctx ends. It returns ErrTPM if the TPM does not answer.
func New(ctx context.Context, name string) (rootkey.Sealer, error) {
	path, err := parse(name)
	if err != nil {
		return nil, err
	}
	return call(ctx, path, func(tpm transport.TPM) (rootkey.Sealer, error) {
		s := &sealer{ctx: ctx, path: path}
		stored, err := storedKey(tpm)
		if err != nil {
			return nil, err
		}
		if stored != nil {
			s.storedID = stored.id()
		}
		derived, err := derivedKey(tpm)
		switch {
		case err == nil:
			s.id = derived.id()
			return s, derived.release()
		case !errors.Is(err, errOwnersPassword):
			return nil, err
		case s.storedID == nil:
			return nil, fmt.Errorf("%w. For a new seal, its owner must store a storage key at %#x", err, uint32(persistentKey))
		}
		s.id = s.storedID
		return s, nil
	})
}

// parse returns the path in the name of a TPM.
func parse(name string) (string, error) {
	if name == Name {
		return defaultPath, nil
	}
	path, ok := strings.CutPrefix(name, Name+":")
	if !ok || path == "" {
		return "", fmt.Errorf("specify a TPM as %[1]s, or with its device path, such as %[1]s:%[2]s", Name, defaultPath)
	}
	return path, nil
}

// Kind names the storage key of this one TPM, because each node has its own.
func (s *sealer) Kind() string { return kindOf(s.id) }

func kindOf(id []byte) string { return kind + hex.EncodeToString(id[:8]) }

// For implements rootkey.Versatile. The stored key stays when the owner's password is removed.
func (s *sealer) For(kind string) rootkey.Sealer {
	if s.storedID == nil || kind != kindOf(s.storedID) {
		return nil
	}
	return &sealer{s.ctx, s.path, s.storedID, s.storedID}
}

// object is a sealed data object of the TPM, as the root key file stores it. The TPM has encrypted Private under its storage key.
type object struct {
	Public  []byte `json:"public"`
	Private []byte `json:"private"`
}

// template describes a sealed data object. Without NoDA, each loss of power after a start counts as a wrong password, and a few lock the TPM.
var template = tpm2.TPMTPublic{
	Type:             tpm2.TPMAlgKeyedHash,
	NameAlg:          tpm2.TPMAlgSHA256,
	ObjectAttributes: tpm2.TPMAObject{FixedTPM: true, FixedParent: true, UserWithAuth: true, NoDA: true},
}

// password returns the object's password. The object crosses the bus at each start and the salt never does, so a recording of the bus is not
// enough to have the TPM unseal it. It is text because TPMs and libraries drop zero bytes from passwords.
func password(salt []byte) []byte { return hex.AppendEncode(nil, salt[:16]) }

// NewKey unseals the new object, because a TPM that cannot would otherwise be noticed at the next start.
func (s *sealer) NewKey(_ rootkey.Key, salt []byte, _ bool) (key secret.Bytes, stored []byte, err error) {
	made := secret.New(make([]byte, 32))
	_, _ = rand.Read(made.Expose()) // never returns an error
	stored, err = s.call(func(k *storageKey) ([]byte, error) {
		created, err := tpm2.Create{
			ParentHandle: k.authorized(k.session(tpm2.AESEncryption(128, tpm2.EncryptIn))),
			InPublic:     tpm2.New2B(template),
			InSensitive: tpm2.TPM2BSensitiveCreate{Sensitive: &tpm2.TPMSSensitiveCreate{
				UserAuth: tpm2.TPM2BAuth{Buffer: password(salt)},
				Data:     tpm2.NewTPMUSensitiveCreate(&tpm2.TPM2BSensitiveData{Buffer: made.Expose()}),
			}},
		}.Execute(k.tpm)
		if err != nil {
			return nil, fmt.Errorf("sealing a key: %w", err)
		}
		return json.Marshal(object{created.OutPublic.Bytes(), created.OutPrivate.Buffer})
	})
	if err != nil {
		return key, nil, err
	}
	defer made.Wipe()
	key, err = s.ExistingKey(salt, stored)
	if err == nil && !key.Equal(made) {
		err = fmt.Errorf("%w: %s: the unsealed key does not match the key that was sealed", ErrTPM, s.path)
	}
	return key, stored, err
}

func (s *sealer) ExistingKey(salt, stored []byte) (secret.Bytes, error) {
	var o object
	if err := json.Unmarshal(stored, &o); err != nil {
		return secret.Bytes{}, fmt.Errorf("the TPM seal is corrupted: %w", err)
	}
	key, err := s.call(func(k *storageKey) (_ []byte, err error) {
		loaded, err := tpm2.Load{
			ParentHandle: k.authorized(tpm2.PasswordAuth(nil)),
			InPublic:     tpm2.BytesAs2B[tpm2.TPMTPublic](o.Public),
			InPrivate:    tpm2.TPM2BPrivate{Buffer: o.Private},
		}.Execute(k.tpm)
		if err != nil {
			return nil, fmt.Errorf("loading the seal: %w", err)
		}
		defer func() { err = errors.Join(err, flush(k.tpm, loaded.ObjectHandle)) }()
		session := k.session(tpm2.Auth(password(salt)), tpm2.AESEncryption(128, tpm2.EncryptOut))
		unsealed, err := tpm2.Unseal{ItemHandle: tpm2.AuthHandle{Handle: loaded.ObjectHandle, Name: loaded.Name, Auth: session}}.Execute(k.tpm)
		if err != nil {
			return nil, fmt.Errorf("unsealing: %w", err)
		}
		return unsealed.OutData.Buffer, nil
	})
	return secret.New(key), err
}

func (s *sealer) FormerKeys([]byte) iter.Seq2[secret.Bytes, error] {
	return func(func(secret.Bytes, error) bool) {}
}

// call calls do with the storage key that Kind names.
func (s *sealer) call(do func(*storageKey) ([]byte, error)) ([]byte, error) {
	return call(s.ctx, s.path, func(tpm transport.TPM) (_ []byte, err error) {
		k, err := findKey(tpm, s.id)
		if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, k.release()) }()
		return do(k)
	})
}
