package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/installation/deviceseal"
	"keyward/internal/installation/kmsseal"
	"keyward/internal/operator"
)

// isRemote reports whether a seal's key is in a device or a KMS, which may be the installation itself.
func isRemote(s rootkey.Seal) bool { return deviceseal.IsKind(s.Kind) || kmsseal.IsKind(s.Kind) }

func isRemoteOpener(s rootkey.Seal) bool { return s.Opener && isRemote(s) }

// requireLastingSeal returns an error unless a seal opens the file after the loss of the installation, with its HSMs and its KMS.
func (w *writer) requireLastingSeal(ctx context.Context, seals []rootkey.Seal) error {
	local := slices.DeleteFunc(slices.Clone(seals), isRemote)
	if w.Database == "" && slices.ContainsFunc(seals, isRemoteOpener) { // an unused key file may be in the data directory, or destroyed
		local = slices.DeleteFunc(local, func(s rootkey.Seal) bool { return !s.IsPassphrase() })
	}
	var refusal error
	if len(local) > 0 {
		if refusal = w.origin.requireSealOutside(local); refusal == nil {
			return nil
		}
	}
	for _, s := range seals {
		if !isRemote(s) {
			continue
		}
		err := w.RequireSealOutside(ctx, s)
		if label, ok := deviceseal.KeyLabel(s.Kind); ok && !s.Opener {
			err = w.requireNotInHsms(ctx, s, label)
		}
		if !errors.Is(err, installation.ErrOwnKey) {
			return err
		}
		refusal = fmt.Errorf("%w: %w", ErrOwnSeal, err)
	}
	return refusal
}

// ErrOwnSeal is returned by Write and Check if only a key in the installation's own HSMs or KMS is known to open the file.
var ErrOwnSeal = errors.New("no seal is known to unlock the backup if the installation is lost")

// requireNotInHsms examines a device's seal that this command has not used, so that its token is unknown. Earlier releases accepted seals in the
// installation's own HSMs. The seal is in doubt if these have a key with its label, until the command names it.
func (w *writer) requireNotInHsms(ctx context.Context, s rootkey.Seal, label string) error {
	clusters, err := w.Config.ActivatedClusters(ctx)
	for _, id := range clusters {
		var held operator.InspectHsmKeysOutput
		if err := w.Call(ctx, "InspectHsmKeys", &operator.InspectHsmKeysInput{ClusterId: &id, Text: &label}, &held); err != nil {
			w.Warnings = append(w.Warnings, fmt.Errorf("the file depends on seal %v, which was not tested: specify it with --seal URI", s))
			return nil
		}
		if slices.ContainsFunc(held.Keys, func(k operator.HsmKey) bool { return aws.ToString(k.Label) == label }) {
			return fmt.Errorf("seal %v: %w: its cluster %s has a key with this label", s, installation.ErrOwnHSMs, id)
		}
	}
	return err
}

// requireLastingOpener returns ErrOwnSeal if a key of the backup's own installation has opened it. i is the restored copy.
func (a *archive) requireLastingOpener(ctx context.Context, i *installation.Installation, uri string) error {
	if !slices.ContainsFunc(a.seals.List(), isRemoteOpener) {
		return nil
	}
	err := i.RequireOutside(ctx, uri)
	if errors.Is(err, installation.ErrOwnKey) {
		return fmt.Errorf("%w: %w", ErrOwnSeal, err)
	}
	return err
}

// lastingSealer returns the only seal of the restored installation i. A key of the original may open the file, but then the key file or
// passphrase beside it becomes the seal.
func (t target) lastingSealer(ctx context.Context, i *installation.Installation, seal rootkey.Sealer) (rootkey.Sealer, error) {
	err := i.RequireOutside(ctx, t.Seal)
	switch {
	case !errors.Is(err, installation.ErrOwnKey):
		return seal, err
	case t.SealPassphraseFile != "":
		return rootkey.ChooseSealer("", t.SealPassphraseFile)
	case t.SealKey != "":
		return rootkey.KeyFile(t.SealKey), nil
	}
	return nil, err
}
