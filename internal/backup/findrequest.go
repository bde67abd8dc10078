package backup

import (
	"context"
	"errors"
	"slices"

	"keyward/internal/base/rootkey"
	"keyward/internal/pkcs11/device"
)

// FindRequest reports whether the directory r.File has a backup of an installation that r.Request
// has restored. Like ListDirectory, it fails if no file can be read.
func FindRequest(ctx context.Context, r Restoration) (bool, error) {
	// The passphrase may decrypt only the restored file, whereas later backups use the seal.
	withSeal := r
	withSeal.PassphraseFile = ""

	found, sealErr := listsRequest(ctx, withSeal)
	isFinal := errors.Is(sealErr, ErrNotListed) || device.CauseOf(sealErr) == device.LoginRefused
	if found || isFinal || r.PassphraseFile == "" {
		return found, sealErr
	}

	found, err := listsRequest(ctx, r)
	if sealErr == nil && isLocked(err) {
		return false, nil
	}
	return found, err
}

func listsRequest(ctx context.Context, r Restoration) (bool, error) {
	listing, err := ListDirectory(ctx, r)
	if err != nil {
		return false, err
	}

	hasRequest := func(f File) bool { return f.lineage.Request == r.Request }
	return slices.ContainsFunc(listing.files, hasRequest) ||
		slices.Contains(listing.omittedRequests, r.Request), nil
}

// adoptRequest attributes a restore that has not recorded its request, as those of 0.9.0 have not.
func (l *lineage) adoptRequest(request string, root rootkey.Key) {
	if l != nil && l.Request == "" && l.Series != seriesID(root, nil) {
		l.Request = request
	}
}
