package setup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/base/usertext"
	"keyward/internal/installation"
)

const maxAttempts = 3

type passphrasePlan struct {
	// file is where the nightly backup reads the passphrase, or "" if it must not be on this host.
	file   string
	stored secret.Bytes // the content of that file
	text   secret.Bytes // what the operator has typed or supplied
	isNew  bool
}

func samePassphrase(a, b secret.Bytes) bool {
	return secret.New(usertext.Secret(a.Expose())).Equal(secret.New(usertext.Secret(b.Expose())))
}

// hasExternalSeal reports whether a TPM, device or KMS protects the root key. A seal whose
// passphrase is on the disk would defeat it.
func (h *host) hasExternalSeal() bool { return h.seal.target.Seal != "" }

func (h *host) planPassphrase(ctx context.Context) (err error) {
	p := &h.passphrase
	p.file = h.service.Backup.Flag("passphrase-file")
	if p.file != "" && (h.inData(p.file) || h.inData(filepath.Dir(p.file))) {
		return &Error{
			fmt.Errorf("%s is in the data directory; as a seal, it would unlock every copy of the data", p.file),
			"move it to " + configDir + ", and change --passphrase-file in " + backupOptionsFile,
		}
	}

	if exists(p.file) {
		if p.stored, err = h.readSecret(p.file); err != nil {
			return fmt.Errorf("reading the backup passphrase: %w", err)
		}
	} else if h.hasExternalSeal() {
		p.file = ""
	}

	if h.hasExternalSeal() && p.file != "" {
		h.warn("%s opens backups without the seal. Write it down, delete the file, and repeat setup.", p.file)
	}
	if h.Restore != "" {
		if !p.stored.Empty() && !samePassphrase(p.text, p.stored) {
			h.warn("This backup's passphrase replaces the different one in %s for all future backups.", p.file)
		}
		if usertext.IsPlaceholder(p.text.Expose()) {
			h.warn("The backup's passphrase is an unfilled placeholder. Afterwards, run keyward setup --change-passphrase.")
		}
		return h.checkRepeatedRestore(ctx)
	}

	onPaperOnly := p.file == "" && slices.ContainsFunc(h.seal.listed, rootkey.Seal.IsRecoveryPassphrase)
	p.isNew = h.ChangePassphrase || p.stored.Empty() && !onPaperOnly
	if err := h.checkStoredPassphrase(); err != nil {
		return err
	}

	if h.PassphraseFile != "" {
		if err := h.readPassphraseFile(); err != nil {
			return err
		}
		return h.checkPassphrase(p.text)
	}
	if p.isNew && h.Terminal == nil {
		return &Error{
			errors.New("setup has no terminal on which to show a new recovery passphrase"),
			"add --passphrase-file FILE; to create one: (umask 077; openssl rand -hex 16 >FILE)",
		}
	}
	return nil
}

// checkStoredPassphrase keeps a placeholder that configuration management has written from becoming a seal.
func (h *host) checkStoredPassphrase() error {
	p := h.passphrase
	sealer, _ := rootkey.Passphrase(p.stored) // addPassphrase reports an invalid one
	if err := rootkey.CheckFilled(sealer); err != nil && !p.isNew {
		return &Error{
			fmt.Errorf("%s: %w", p.file, err),
			"correct that file; if it already opens backups, run instead: keyward setup --change-passphrase",
		}
	}
	return nil
}

// checkRepeatedRestore keeps the command of a finished restore from undoing a later passphrase change.
func (h *host) checkRepeatedRestore(ctx context.Context) error {
	if !h.restore.done {
		return nil
	}
	if last, err := h.lastBackup(ctx); err != nil || last == nil || last.Seals == nil {
		return err // without a backup of its own, the restore is unfinished
	}

	if err := h.checkPassphrase(h.passphrase.text); err != nil {
		return &Error{
			fmt.Errorf("this installation was already restored, and now has another passphrase: %w", err),
			"omit --restore; to restore that backup again, first run: systemctl stop keyward",
		}
	}
	return nil
}

func (h *host) readPassphraseFile() (err error) {
	h.passphrase.text, err = rootkey.ReadPrivate(h.PassphraseFile)
	if errors.Is(err, os.ErrNotExist) { // its name may be the passphrase
		return errors.New("the file specified with --passphrase-file does not exist")
	}
	if err == nil && h.passphrase.text.Empty() {
		return errors.New("the file specified with --passphrase-file is empty")
	}
	return err
}

// checkPassphrase verifies that the operator's text is the passphrase that will open backups.
func (h *host) checkPassphrase(text secret.Bytes) error {
	p := h.passphrase

	switch {
	case p.isNew:
		sealer, err := rootkey.Passphrase(secret.New(usertext.Secret(text.Expose())))
		return cmp.Or(err, rootkey.CheckFilled(sealer))
	case p.stored.Empty():
		sealer, err := rootkey.Passphrase(text)
		if err != nil {
			return err
		}
		return h.service.Account.Run(func() error {
			_, err := rootkey.Open(h.data.Path(installation.RootKeyFile), sealer)
			return err
		})
	case !samePassphrase(text, p.stored):
		return &Error{
			errors.New("the passphrase differs from the existing backup passphrase, which setup keeps"),
			"correct your copy from " + p.file + "; to replace it: keyward setup --change-passphrase",
		}
	default:
		return nil
	}
}

// askPassphrase runs before anything depends on a new passphrase, so an interrupted setup never
// leaves one that nobody has written down.
func (h *host) askPassphrase(ctx context.Context) error {
	p := &h.passphrase
	unattended := h.Terminal == nil || h.Yes || h.repeated
	if !p.text.Empty() || !p.isNew && unattended {
		return nil
	}

	generated := generatePassphrase()
	defer generated.Wipe()

	for attempt := 1; ; attempt++ {
		if p.isNew {
			const instructions = "Write this recovery passphrase on paper, and store it in another building.\n" +
				"If this host is lost, nothing else opens your backups."
			if err := h.Terminal.Reveal(ctx, instructions, generated); err != nil {
				return err
			}
		}

		typed, err := h.Terminal.Passphrase(ctx, "Type the recovery passphrase from your paper: ")
		if err != nil {
			return err
		}
		err = h.checkPassphrase(typed)
		if p.isNew && !samePassphrase(typed, generated) {
			err = errors.New("the passphrase was not typed back correctly")
		}

		if err == nil || attempt == maxAttempts {
			p.text = typed
			return err
		}
		h.printf("That does not match. Check your paper, including hyphens and spaces.\n")
	}
}

// generatePassphrase returns 128 random bits as hexadecimal digits, which are hard to misread.
func generatePassphrase() secret.Bytes {
	random := make([]byte, 16)
	_, _ = rand.Read(random) // never fails
	defer clear(random)

	var text []byte
	for group := range slices.Chunk(random, 2) {
		text = fmt.Appendf(text, "%x-", group)
	}
	return secret.New(text[:len(text)-1])
}

func (h *host) addPassphrase(ctx context.Context) (string, error) {
	p := &h.passphrase
	changes, err := h.storePassphrase()
	if err != nil {
		return "", err
	}

	if p.text.Empty() {
		p.text = p.stored
	}
	bypassesSeal := h.hasExternalSeal() && p.file != ""
	if bypassesSeal && changes == nil {
		return "", skipped("as a seal, " + p.file + " would bypass the TPM, HSM or KMS")
	}
	if p.text.Empty() || bypassesSeal {
		return strings.Join(changes, ", "), nil
	}

	sealer, err := rootkey.Passphrase(p.text)
	if err != nil {
		return "", err
	}
	var added bool
	err = h.changeSeals(ctx, h.seal.target, func(seals *rootkey.Seals) (err error) {
		_, added, err = seals.Add(sealer)
		return err
	})
	if added {
		changes = append(changes, "added the recovery passphrase as a seal")
	}
	return strings.Join(changes, ", "), err
}

func (h *host) storePassphrase() (changes []string, err error) {
	p := h.passphrase
	if p.file == "" || p.text.Empty() || samePassphrase(p.text, p.stored) {
		return nil, nil
	}

	if exists(p.file) { // it opens the backups of the installation that a restore has replaced
		kept := p.file + "." + replacedName()
		if err := os.Rename(p.file, kept); err != nil {
			return nil, err
		}
		changes = append(changes, "kept the previous passphrase in "+kept)
	}

	err = h.service.Account.CreateFile(p.file, 0o400, bytes.NewReader(p.text.Expose()))
	return append(changes, "wrote "+p.file), err
}
