package setup

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"keyward/internal/base/durable"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/runas"
	"keyward/internal/base/secret"
	"keyward/internal/base/settings"
	"keyward/internal/installation"
	"keyward/internal/installation/newseal"
	"keyward/internal/systemd"
)

const sealKeySize = 32

type sealPlan struct {
	target installation.SealConfig // what the service will start with
	// exposed is a key file inside the data directory, which setup retires.
	exposed string
	add     bool           // only the exposed key unlocks the root key so far
	listed  []rootkey.Seal // of an existing installation
}

// planSeal keeps every configured seal, except a key file inside the data directory.
func (h *host) planSeal(ctx context.Context) error {
	configured := h.service.Seal()
	h.seal.target = configured

	variable := h.service.Environment[rootkey.PassphraseVariable]
	if variable != "" && h.service.Backup.Environment[rootkey.PassphraseVariable] == "" {
		return &Error{
			errors.New("backups cannot use the service's seal"),
			"move " + rootkey.PassphraseVariable + " to " + sealOptionsFile + ", with mode 0600",
		}
	}

	// Such a job would pass setup's own backup, and then fail every night without the retired key.
	if slices.ContainsFunc(settings.Typed(options(h.service.Backup), "seal-key"), h.inData) {
		return overriddenSeal(backupOptionsFile)
	}

	keyFileOnly := variable == "" && configured == installation.SealConfig{SealKey: configured.SealKey}
	replaceable := keyFileOnly && (configured.SealKey == "" || h.inData(configured.SealKey))
	if replaceable {
		if settings.Typed(h.settings.options, "seal-key") != nil {
			return overriddenSeal(optionsFile)
		}
		h.seal.target = installation.SealConfig{SealKey: sealKeyFile}
	}

	if requested := h.settings.seal; requested != (installation.SealConfig{}) && requested != h.seal.target {
		if h.existing || !replaceable {
			return &Error{
				fmt.Errorf("%s specifies a different seal than the service has", h.Config),
				"remove that setting; to change the seal, see docs/operations/seals.md",
			}
		}
		for _, path := range []string{requested.SealKey, requested.SealPassphraseFile} {
			if path != "" && (!filepath.IsAbs(path) || strings.HasPrefix(filepath.Clean(path), h.data.Path()+"/")) {
				return fmt.Errorf("the seal in %s requires an absolute path outside the data directory", h.Config)
			}
		}
		h.seal.target = requested
	}

	if h.restore.hadExternalSeal() && !h.hasExternalSeal() {
		h.warn("The original was sealed by a TPM, HSM or KMS, but files on this host will unlock the restored keys. " +
			"To keep that protection, specify seal with --config FILE.")
	}

	if !h.keepsRootKey() {
		return newseal.CheckKeyFile(h.seal.target.SealKey, string(h.data))
	}
	return h.examineSeals(ctx, keyFileOnly)
}

func overriddenSeal(file string) error {
	return &Error{
		errors.New("--seal-key in " + file + " would override the new seal"),
		"remove that flag; the seal belongs in " + sealOptionsVariable + " in " + sealOptionsFile,
	}
}

// keepsRootKey is also true after a first startup that was interrupted before it made the database.
func (h *host) keepsRootKey() bool {
	return h.existing || h.Restore == "" && exists(h.data.Path(installation.RootKeyFile))
}

func (h *host) examineSeals(ctx context.Context, keyFileOnly bool) error {
	h.seal.exposed = h.findExposedKey()

	seals, err := h.readSeals(ctx, h.seal.target)
	neverAdded := errors.Is(err, rootkey.ErrWrongSeal) || errors.Is(err, os.ErrNotExist)
	if neverAdded && keyFileOnly && h.seal.exposed != "" {
		h.seal.add = true
		seals, err = h.readSeals(ctx, installation.SealConfig{SealKey: h.seal.exposed})
	}
	if err != nil {
		return &Error{
			fmt.Errorf("the configured seal does not unlock the installation in %s: %w", h.data, err),
			"do not restart the service; put its seal back, or see docs/operations/seals.md",
		}
	}

	h.seal.listed = seals.List()
	return nil
}

func (h *host) inData(path string) bool {
	inside, err := h.data.Contains(path)
	return h.data != "" && path != "" && inside && err == nil
}

// findExposedKey recognizes a key with a custom name by the copy that an interrupted run has made.
func (h *host) findExposedKey() string {
	if h.inData(h.seal.target.SealKey) {
		return "" // the operator's fallback for another kind of seal
	}
	if configured := h.service.Seal().SealKey; h.inData(configured) {
		return configured
	}

	entries, _ := os.ReadDir(string(h.data)) // opening the root key reports an unreadable directory
	for _, entry := range entries {
		if !entry.Type().IsRegular() {
			continue
		}
		path := h.data.Path(entry.Name())
		key, err := h.readSecret(path)
		if err == nil && (entry.Name() == installation.SealKeyFile || exists(retiredPath(key))) {
			return path
		}
	}
	return ""
}

func (h *host) readSecret(path string) (content secret.Bytes, err error) {
	err = h.service.Account.Run(func() error {
		content, err = rootkey.ReadPrivate(path)
		return err
	})
	return content, err
}

func (h *host) withSeal(seal installation.SealConfig) installation.Config {
	config := h.service.Installation()
	config.SealConfig = seal
	config.User = installation.HostUser{Name: runas.LoginName(), Command: "keyward setup"}
	return config
}

func (h *host) readSeals(ctx context.Context, seal installation.SealConfig) (seals *rootkey.Seals, err error) {
	err = h.service.Run(func() error {
		seals, err = installation.ReadSeals(ctx, h.withSeal(seal))
		return err
	})
	return seals, err
}

func (h *host) changeSeals(ctx context.Context, seal installation.SealConfig, change func(*rootkey.Seals) error) error {
	return h.service.Run(func() error { return installation.ChangeSeals(ctx, h.withSeal(seal), change) })
}

func sealFlags(seal installation.SealConfig) (flags []string) {
	for _, flag := range [][]string{
		{"--seal", seal.Seal}, {"--seal-passphrase-file", seal.SealPassphraseFile}, {"--seal-key", seal.SealKey},
	} {
		if flag[1] != "" {
			flags = append(flags, flag...)
		}
	}
	return flags
}

// configureSeal switches the units to the planned seal only after it unlocks the root key.
func (h *host) configureSeal(ctx context.Context) (string, error) {
	var changes []string
	target := h.seal.target
	if err := makeConfigDir(); err != nil {
		return "", err
	}

	if target.SealKey != "" && !exists(target.SealKey) && (h.seal.add || !h.keepsRootKey()) {
		err := h.service.Account.CreateFile(target.SealKey, 0o400, io.LimitReader(rand.Reader, sealKeySize))
		if err != nil {
			return "", err
		}
		changes = append(changes, "created "+target.SealKey)
	}

	if h.seal.add {
		if err := h.addKeyFile(ctx); err != nil {
			return "", err
		}
		changes = append(changes, "added the key file as a seal")
	}

	differs := func(unit *systemd.Unit) bool { return unit.Err == nil && unit.Seal() != target }
	outdated := slices.ContainsFunc([]*systemd.Unit{h.service.Unit, h.service.Backup, h.service.Events}, differs)
	if outdated && !slices.Equal(systemd.SplitWords(h.service.Environment[sealOptionsVariable]), sealFlags(target)) {
		if err := h.setOptions(sealOptionsFile, sealOptionsVariable, sealFlags(target)); err != nil {
			return "", err
		}
		changes = append(changes, "wrote "+sealOptionsFile)
	}
	return strings.Join(changes, ", "), nil
}

func (h *host) addKeyFile(ctx context.Context) error {
	if _, err := h.copyExposedKey(); err != nil {
		return err
	}
	if err := h.seal.target.Adopt(); err != nil {
		return err
	}

	return h.changeSeals(ctx, installation.SealConfig{SealKey: h.seal.exposed}, func(seals *rootkey.Seals) error {
		_, _, err := seals.Add(rootkey.KeyFile(h.seal.target.SealKey))
		return err
	})
}

func retiredPath(key secret.Bytes) string {
	sum := sha256.Sum256(key.Expose())
	return filepath.Join(configDir, fmt.Sprintf("retired-seal-%x.key", sum[:4]))
}

// copyExposedKey keeps a verified copy of the old key file, because earlier backups need it.
func (h *host) copyExposedKey() (string, error) {
	key, err := h.readSecret(h.seal.exposed)
	if err != nil {
		return "", err
	}
	defer key.Wipe()

	path := retiredPath(key)
	return path, h.ensureKeyCopy(runas.Root, path, key)
}

// ensureKeyCopy writes the old key to a new file, or verifies the file that an earlier run wrote.
func (h *host) ensureKeyCopy(owner runas.Account, path string, key secret.Bytes) error {
	err := owner.CreateFile(path, 0o400, bytes.NewReader(key.Expose()))
	if !errors.Is(err, os.ErrExist) {
		return err
	}

	copied, err := rootkey.ReadPrivate(path)
	defer copied.Wipe()
	if err == nil && !copied.Equal(key) {
		err = fmt.Errorf("%s is not a copy of %s", path, h.seal.exposed)
	}
	return err
}

func (h *host) retireSeal(ctx context.Context) (string, error) {
	kept, err := h.copyExposedKey()
	if err != nil {
		return "", err
	}

	err = h.changeSeals(ctx, h.seal.target, func(seals *rootkey.Seals) error {
		old, err := rootkey.Open(h.data.Path(installation.RootKeyFile), rootkey.KeyFile(h.seal.exposed))
		switch {
		case errors.Is(err, rootkey.ErrWrongSeal):
			return nil // an interrupted run has removed it
		case err != nil:
			return err
		case old.Opener() == seals.Key().Opener():
			return nil // the file is a copy of the current seal
		}
		_, err = seals.Remove(old.Opener())
		return err
	})
	if err != nil {
		return "", err
	}

	err = h.service.Account.Run(func() error {
		return errors.Join(os.Remove(h.seal.exposed), durable.SyncDir(filepath.Dir(h.seal.exposed)))
	})
	return fmt.Sprintf("moved %s to %s; keep it for earlier backups", h.seal.exposed, kept), err
}
