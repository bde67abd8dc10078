package installation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"keyward/internal/base/durable"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/installation/deviceseal"
	"keyward/internal/installation/kmsseal"
	"keyward/internal/installation/tpmseal"
	"keyward/internal/pkcs11/device"
)

// ErrSealed is returned if the configured seal cannot be used.
var ErrSealed = errors.New("the root key cannot be unlocked")

// SealConfig names one of the seals of a root key.
type SealConfig struct {
	// SealKey is the key file.
	SealKey string
	// SealPassphraseFile holds a passphrase that unlocks the root key instead.
	SealPassphraseFile string
	// Seal is the URI of a TPM, or of a key in a device or in another KMS, that unlocks the root key instead.
	Seal string
}

// NamesSeal reports whether c or an environment variable names a seal.
func (c SealConfig) NamesSeal() bool {
	return c != SealConfig{} || os.Getenv(rootkey.PassphraseVariable) != ""
}

// Adopt makes the files of a seal durable. Call it before keys come to depend on the seal. Other uses of a seal ignore failed syncs.
func (c SealConfig) Adopt() error {
	err := errors.Join(durable.AdoptSecret(c.SealKey), durable.AdoptSecret(c.SealPassphraseFile))
	if strings.HasPrefix(c.Seal, kmsseal.Prefix) {
		err = errors.Join(err, kmsseal.AdoptProfiles())
	} else if uri, invalid := device.ParseURI(c.Seal); invalid == nil {
		err = errors.Join(err, durable.AdoptSecret(uri.PINFile))
	}
	if err != nil {
		return fmt.Errorf("the seal may not have been written to disk, so copy its file to a healthy disk: %w", err)
	}
	return nil
}

// adoptSeal is Adopt for the configured seal, or the default one of the data directory.
func (c Config) adoptSeal() error {
	if !c.NamesSeal() && c.Database == "" {
		c.SealKey = Dir(c.Data).Path(SealKeyFile)
	}
	return c.Adopt()
}

// Sealer returns the configured seal, or the default one of the data directory.
func (c Config) Sealer(ctx context.Context) (rootkey.Sealer, error) {
	return c.place(Options{}).sealer(ctx)
}

// NamedSealer returns the sealer for a new seal, which is named as in SealConfig.Seal.
func (c Config) NamedSealer(ctx context.Context, key string) (rootkey.Sealer, error) {
	c.SealConfig = SealConfig{Seal: key}
	sealer, err := c.Sealer(ctx)
	if err != nil {
		return nil, err
	}
	return sealer, c.RequireOutside(ctx, key)
}

// chooseSealer returns the configured sealer. own are URLs of this installation.
func (c Config) chooseSealer(ctx context.Context, own ...string) (rootkey.Sealer, error) {
	if c.Seal == "" {
		return rootkey.ChooseSealer(c.SealKey, c.SealPassphraseFile)
	}
	sealer, err := c.externalSealer(ctx, own)
	alone := c.SealKey == "" && c.SealPassphraseFile == ""
	if errors.Is(err, tpmseal.ErrTPM) && !alone {
		sealer, err = rootkey.Unavailable(err), nil
	}
	if err != nil || alone {
		return sealer, err
	}
	other, err := rootkey.ChooseSealer(c.SealKey, c.SealPassphraseFile)
	return rootkey.Beside(sealer, other), err
}

// externalSealer returns the sealer that c.Seal names.
func (c Config) externalSealer(ctx context.Context, own []string) (rootkey.Sealer, error) {
	switch {
	case strings.HasPrefix(c.Seal, deviceseal.Prefix):
		return deviceseal.New(ctx, c.Seal, c.pins)
	case tpmseal.IsName(c.Seal):
		return tpmseal.New(ctx, c.Seal)
	case strings.HasPrefix(c.Seal, kmsseal.Prefix):
		return kmsseal.New(ctx, kmsseal.Config{Key: c.Seal, Own: own, Patience: c.patience, Progress: c.Progress})
	}
	return nil, errSealURI
}

// errSealURI omits the value, which may be a passphrase.
var errSealURI = errors.New("a seal URI must be tpm, tpm:PATH, pkcs11:… or aws-kms:ARN, with the scheme in lower case; " +
	"key files and passphrases have their own flags")

// unsealAndWarn opens the root key, and logs a warning if it depends on hardware or another KMS.
func (c Config) unsealAndWarn(content []byte, by rootkey.Sealer) (*rootkey.Ring, error) {
	seals, err := rootkey.OpenSeals(content, by)
	if err != nil {
		return nil, err
	}
	if risk := SealRisk(seals.List()); risk != "" {
		c.Log.Warn(risk + ": add a passphrase with keyward admin seal add")
	}
	return seals.Key(), nil
}

// warnIfWeak logs a warning if the seal of a new root key is a weak passphrase.
func (c Config) warnIfWeak(sealer rootkey.Sealer) {
	if weak := rootkey.CheckStrength(sealer); weak != nil {
		c.Log.Warn(weak.Error())
	}
}

// SealRisk returns a warning if no seal is a key file or a passphrase, of which people can keep copies. Otherwise it returns "".
func SealRisk(seals []rootkey.Seal) string {
	switch {
	case slices.ContainsFunc(seals, func(s rootkey.Seal) bool { return s.IsKeyFile() || s.IsPassphrase() }):
		return ""
	case allOfKind(seals, kmsseal.IsKind):
		return "if the key in the other KMS is lost, all KMS keys become unrecoverable"
	case OnlyTPMs(seals):
		return "only TPMs unlock the root key; if they are cleared or lost with their hosts, all KMS keys become unrecoverable"
	default:
		return "no passphrase or key file unlocks the root key; if the device or KMS key is lost, all KMS keys become unrecoverable"
	}
}

// OnlyTPMs reports whether nothing but TPMs unlocks the root key.
func OnlyTPMs(seals []rootkey.Seal) bool { return allOfKind(seals, tpmseal.IsKind) }

// HardwareRisk returns SealRisk for the stored seals if all are in hardware, and otherwise "". Commands change the seals while a server runs.
func (i *Installation) HardwareRisk(ctx context.Context) (string, error) {
	seals, err := i.CurrentSeals(ctx)
	if err != nil || !allOfKind(seals.List(), isHardware) {
		return "", err
	}
	return SealRisk(seals.List()), nil
}

func isHardware(kind string) bool { return tpmseal.IsKind(kind) || deviceseal.IsKind(kind) }

func allOfKind(seals []rootkey.Seal, isKind func(string) bool) bool {
	return !slices.ContainsFunc(seals, func(s rootkey.Seal) bool { return !isKind(s.Kind) })
}

// openSeals implements the mode SealsOnly.
func (i *Installation) openSeals(ctx context.Context) error {
	if i.config.earlier != nil {
		return i.reopenSeals(ctx)
	}
	sealer, err := i.place.sealer(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrSealed, err)
	}
	if i.sealed, err = i.place.readSeals(ctx); err != nil {
		return err
	}
	if i.Seals, err = rootkey.OpenSeals(i.sealed, sealer); err != nil {
		return err
	}
	i.Root = i.Seals.Key()
	return nil
}

// ReadSeals returns the root key with all its seals.
func ReadSeals(ctx context.Context, c Config) (*rootkey.Seals, error) {
	i, err := Open(ctx, c, Options{Mode: SealsOnly})
	if err != nil {
		return nil, err
	}
	return i.Seals, i.Close()
}

// TrySeal unlocks the root key, and checks that it is the current one for the database. The
// installation may be running.
func TrySeal(ctx context.Context, c Config) error {
	seals, err := ReadSeals(ctx, c)
	if err != nil {
		return err
	}
	i, err := Open(ctx, c, Options{Mode: Read})
	if err != nil {
		return err
	}

	// Other errors prove nothing, because the database may still have the schema of an earlier release.
	err = i.switchRootKey(ctx, seals)
	if !errors.Is(err, rootkey.ErrLacksSecret) && !errors.Is(err, ErrForeignRootKey) {
		err = nil
	}
	return errors.Join(err, i.Close())
}

// ChangeSeals calls change and stores the changed seals. It calls change again if another process has stored seals since they were read.
// The installation may be running, because servers use their seal only when they start.
func ChangeSeals(ctx context.Context, c Config, change func(*rootkey.Seals) error) error {
	for {
		i, err := Open(ctx, c, Options{Mode: SealsOnly})
		if err != nil {
			return err
		}
		if err := errors.Join(i.changeSeals(ctx, c.keepingLastingSeal(ctx, change)), i.Close()); !errors.Is(err, fault.ErrConflict) {
			return err
		}
	}
}

func (i *Installation) changeSeals(ctx context.Context, change func(*rootkey.Seals) error) error {
	if err := change(i.Seals); err != nil {
		return err
	}
	changed, err := i.Seals.Content()
	switch {
	case err != nil:
		return err
	case !bytes.Equal(changed, i.sealed):
		return i.place.replaceSeals(ctx, i.sealed, changed)
	case i.config.Database == "": // the same change may have ended before the sync of the directory
		return durable.Adopt(Dir(i.config.Data).Path(RootKeyFile))
	}
	return nil
}
