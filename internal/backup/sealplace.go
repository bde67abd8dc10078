package backup

import (
	"os"
	"slices"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/terminal"
	"keyward/internal/installation"
	"keyward/internal/installation/newseal"
)

// sealInData reports whether the default key file of a data directory is one of the seals.
func (w *writer) sealInData(seals *rootkey.Seals) bool {
	content, err := seals.Content()
	if err != nil || w.Database != "" {
		return false
	}

	_, err = rootkey.Unseal(content, rootkey.KeyFile(installation.Dir(w.Data).Path(installation.SealKeyFile)))
	return err == nil
}

// checkSeal returns an error if the restored installation would not get the seal that its operator
// wanted. It needs the record of the archive.
func (t target) checkSeal(from *archive, seal rootkey.Sealer) error {
	if t.Move {
		return nil
	}
	if err := rootkey.CheckFilled(seal); err != nil && !from.hasSeal(seal) {
		return err
	}

	if t.SealConfig == (installation.SealConfig{}) {
		if err := newseal.CheckVariables(os.Environ(), newseal.Flags{}); err != nil {
			return err
		}
	}
	if !t.NamesSeal() {
		return t.checkDefaultSeal(from)
	}

	keepsPassphrase := t.KeepPassphrase && slices.ContainsFunc(from.originalSeals(), func(s rootkey.Seal) bool {
		return s.Opener && s.IsPassphrase()
	})
	if keepsPassphrase || t.SealPassphraseFile != "" || t.Seal != "" { // the key file is not the only seal
		return nil
	}
	return newseal.CheckKeyFile(t.SealKey, t.Data)
}

// checkDefaultSeal accepts a key file that the operator has put into the data directory.
func (t target) checkDefaultSeal(from *archive) error {
	keyFile := t.dir.Path(installation.SealKeyFile)
	if exists, err := installation.Exists(keyFile); exists || err != nil {
		return err
	}

	original := newseal.Original{SealInData: from.record.SealInData, Seals: from.originalSeals()}
	if saved := from.record.Settings; saved != nil {
		original.Flags, original.Nodes = saved.Flags, saved.Command == "serve"
	}
	if original.HadSealInData() {
		return nil
	}

	return &newseal.Mistake{
		Cause: "no seal is specified, and the backup does not show that the original installation " +
			"kept its seal beside the data",
		Hint: "add --seal-key FILE with a path outside the data directory (a missing file is created), " +
			"--seal-passphrase-file FILE or --seal URI; to keep the seal beside the data, add " +
			terminal.Command("--seal-key", keyFile),
	}
}

// originalSeals omits the backup's own passphrase.
func (a *archive) originalSeals() []rootkey.Seal {
	return slices.DeleteFunc(a.seals.List(), func(s rootkey.Seal) bool { return s.ID == a.record.OwnSeal })
}

// hasSeal reports whether a sealer unlocked the original installation.
func (a *archive) hasSeal(sealer rootkey.Sealer) bool {
	content, err := a.seals.Content()
	if err != nil {
		return false
	}

	root, err := rootkey.Unseal(content, sealer)
	return err == nil && root.Opener() != a.record.OwnSeal
}
