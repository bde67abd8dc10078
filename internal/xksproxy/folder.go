package xksproxy

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"keyward/internal/api/sigv4"
	"keyward/internal/api/xks"
	"keyward/internal/base/durable"
	"keyward/internal/base/filelock"
	"keyward/internal/base/gitignore"
	"keyward/internal/base/secret"
	"keyward/internal/base/usertext"
	"keyward/internal/pkcs11/device"
)

// Folder is the directory of one external key store. A copy of it serves the same store.
type Folder string

// Names in a Folder.
const (
	SettingsFile   = "proxy.json"
	KeyStoreFile   = "key-store.json"        // input of CreateCustomKeyStore, with the newest credential
	CredentialFile = "credential.json"       // input of UpdateCustomKeyStore, with the newest credential
	CountsFile     = "messages.json"         // how often each key in a device has encrypted
	TestsFile      = "test-ciphertexts.json" // one for each label that was ever in use
	StampFile      = "proxy.stamp"           // see stamp.go
	AuditDir       = "audit"
)

// Errors of a Folder.
var (
	ErrNoProxy = errors.New("is not a proxy directory")
	ErrExists  = errors.New("is already a proxy directory")
)

// Settings are the contents of SettingsFile.
type Settings struct {
	Name     string `json:"name"`
	Endpoint string `json:"endpoint"`
	Path     string `json:"path"`

	Device     string   `json:"device,omitempty"` // a URI; empty if the keys are in a cluster
	DeriveKeys bool     `json:"deriveKeys,omitempty"`
	Cluster    *Cluster `json:"cluster,omitempty"`

	Credentials  []Credential `json:"credentials"` // the oldest first
	Disabled     bool         `json:"disabled,omitempty"`
	DisabledKeys []string     `json:"disabledKeys,omitempty"`

	signingKeys *sigv4.KeyCache // ends with these settings, because later ones may have another secret under the same ID
}

// HealthKey returns the label of the device's key for health checks, or "". The proxy does not serve it, because it may also be a seal.
func (s *Settings) HealthKey() string {
	if s.Device == "" {
		return ""
	}
	uri, _ := device.ParseURI(s.Device) // a wrong URI has no key
	return uri.Object
}

// Cluster names the crypto user whose keys the proxy serves.
type Cluster struct {
	ID       string `json:"id"`
	User     string `json:"user"`
	Password Secret `json:"password"`
	// Configurations are the folders in which init found the cluster. A service has another environment.
	Configurations []string `json:"configurations"`
}

// Credential is an access key with which the KMS signs. Its JSON is that of the KMS API.
type Credential struct {
	AccessKeyID string `json:"AccessKeyId"`
	Secret      Secret `json:"RawSecretAccessKey"`
}

// Secret is a secret that can be saved as JSON, but not printed.
type Secret struct{ secret.Bytes }

// MarshalJSON implements json.Marshaler.
func (s Secret) MarshalJSON() ([]byte, error) { return json.Marshal(string(s.Expose())) }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Secret) UnmarshalText(text []byte) error {
	s.Bytes = secret.New(slices.Clone(text))
	return nil
}

// NewCredential returns a random credential. It has only letters and digits, which no shell changes.
func NewCredential() Credential {
	return Credential{rand.Text()[:20], Secret{secret.FromString(rand.Text() + rand.Text())}}
}

// Path returns the path of a file in the folder.
func (f Folder) Path(name string) string { return filepath.Join(string(f), name) }

// Create makes the folder, and gives the store a path and its first credential.
func (f Folder) Create(s Settings) error {
	if err := errors.Join(durable.Mkdir(string(f)), durable.Adopt(string(f))); err != nil {
		return err
	}
	s.Path, s.Credentials = "/"+strings.ToLower(rand.Text())+xks.PathSuffix, []Credential{NewCredential()}
	return f.locked(func() error {
		if err := f.CheckUnused(); err != nil {
			return err
		}
		if err := f.hideFromGit(); err != nil {
			return err
		}
		if err := f.writeInputs(&s); err != nil { // first, so that an interrupted Create can be repeated
			return err
		}
		if err := f.write(SettingsFile, s); err != nil {
			return err
		}
		return f.writeStamp()
	})
}

func (f Folder) hideFromGit() error {
	return gitignore.Directory(string(f),
		SettingsFile, KeyStoreFile, CredentialFile, CountsFile+"*", TestsFile, StampFile, AuditDir, "create-key.lock")
}

// CheckUnused returns ErrExists if the folder has settings.
func (f Folder) CheckUnused() error {
	_, err := os.Lstat(f.Path(SettingsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = fmt.Errorf("%s %w", f, ErrExists)
	}
	return err
}

// Read returns the settings.
func (f Folder) Read() (*Settings, error) {
	current := currentSettings{folder: f}
	defer current.close()
	return current.get()
}

// Change changes the settings. A running proxy applies them to each request that begins afterwards.
func (f Folder) Change(change func(*Settings) error) error {
	return f.locked(func() error {
		s, err := f.Read()
		if err != nil {
			return err
		}
		if err := change(s); err != nil {
			return err
		}
		copied := f.copied()
		if err := f.write(SettingsFile, s); err != nil { // first, so that the inputs never offer a credential that is not valid yet
			return err
		}
		if !copied { // otherwise the proxy has yet to report it
			if err := f.writeStamp(); err != nil {
				return err
			}
		}
		return f.writeInputs(s)
	})
}

// locked runs do while no other command changes the folder.
func (f Folder) locked(do func() error) error {
	dir, err := os.Open(string(f))
	if err != nil {
		return f.orNoProxy(err)
	}
	defer func() { _ = dir.Close() }() // only read
	if err := filelock.Lock(dir); err != nil {
		return fmt.Errorf("locking %s: %w", f, err)
	}
	// A file that root writes would lock out a running proxy of the folder's owner.
	if info, err := dir.Stat(); err != nil {
		return err
	} else if int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() {
		return &fs.PathError{Op: "changing", Path: string(f), Err: fs.ErrPermission}
	}
	return do()
}

func (f Folder) orNoProxy(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s %w", f, ErrNoProxy)
	}
	return err
}

// writeInputs writes the files for the AWS CLI. They keep the secret out of its arguments, which other users can read.
func (f Folder) writeInputs(s *Settings) error {
	input := map[string]any{"XksProxyAuthenticationCredential": s.Credentials[len(s.Credentials)-1]}
	if err := f.write(CredentialFile, input); err != nil {
		return err
	}
	input["CustomKeyStoreName"], input["CustomKeyStoreType"] = s.Name, "EXTERNAL_KEY_STORE"
	input["XksProxyConnectivity"], input["XksProxyUriEndpoint"], input["XksProxyUriPath"] = "PUBLIC_ENDPOINT", s.Endpoint, s.Path
	return f.write(KeyStoreFile, input)
}

func (f Folder) write(name string, contents any) error {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetIndent("", "  ")
	encoder.SetEscapeHTML(false) // a device's URI has an &
	if err := errors.Join(encoder.Encode(contents), durable.RemoveLeftovers(f.Path(name))); err != nil {
		return err
	}
	return durable.WriteFile(f.Path(name), text.Bytes())
}

// currentSettings reads the settings again when their file has changed.
type currentSettings struct {
	folder Folder

	mu       sync.Mutex // guards the following fields
	file     *os.File   // stays open, so that no later file gets its inode
	info     fs.FileInfo
	settings *Settings
}

// get never falls back to older settings: they might lack a change that disables a key.
func (c *currentSettings) get() (*Settings, error) {
	path := c.folder.Path(SettingsFile)
	info, err := os.Stat(path)
	if err != nil {
		return nil, c.folder.orNoProxy(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.settings != nil && os.SameFile(info, c.info) && info.ModTime().Equal(c.info.ModTime()) && info.Size() == c.info.Size() {
		return c.settings, nil
	}
	c.forget()
	c.file, err = os.Open(path)
	if err != nil {
		return nil, err
	}
	c.info, err = c.file.Stat()
	if err != nil {
		return nil, err
	}
	if err := durable.Adopt(path); err != nil { // operators edit and copy the file
		return nil, err
	}
	c.settings, err = readSettings(c.file)
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", path, err)
	}
	return c.settings, nil
}

func readSettings(r io.Reader) (*Settings, error) {
	text, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	s := &Settings{signingKeys: sigv4.NewKeyCache(64)}
	if err := usertext.JSON(text, s); err != nil {
		return nil, err
	}
	switch {
	case !strings.HasSuffix(s.Path, xks.PathSuffix):
		return nil, errors.New("the path does not end with " + xks.PathSuffix)
	case (s.Device == "") == (s.Cluster == nil):
		return nil, errors.New("it must specify either a device or a cluster")
	case len(s.Credentials) == 0 || slices.ContainsFunc(s.Credentials, func(c Credential) bool { return c.Secret.Empty() }):
		return nil, errors.New("a credential is missing")
	}
	return s, nil
}

func (c *currentSettings) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forget()
}

func (c *currentSettings) forget() {
	_ = c.file.Close() // only read, or nil
	c.file, c.settings = nil, nil
}
