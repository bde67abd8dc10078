package repair

import (
	"context"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/services/kms/keys"
)

// orphanList is the output of ListOrphanedKeyMaterial.
type orphanList struct {
	KeyArns     []string
	Kept        []keptKey
	BackingKeys []struct {
		BackingKeyId, KeyArn string
		InUse                bool
	}
}

type keptKey struct{ Label, Reason, BackingKeyId string }

const (
	byHand   = "see docs/troubleshooting/key-material.md#orphaned-key-material"
	listHint = "to list the orphans, omit --key and add --dry-run"
)

// backingKeyID matches the ID as both the audit log and CloudHSM CLI write it.
var backingKeyID = regexp.MustCompile(`^(?:0x)?([0-9a-f]{64})$`)

// DeleteOrphans deletes the key material of deleted KMS keys: of all, or of those with the given key IDs,
// ARNs or backing key IDs. The server decides what is an orphan, and checks each key again as it
// deletes it.
func (r *Runner) DeleteOrphans(ctx context.Context, name string, only []string) error {
	s, err := r.inspectCloudHSM(ctx, name)
	if err != nil {
		return err
	}

	orphans, err := r.findOrphans(ctx, s, only)
	if err != nil {
		return err
	}
	if len(orphans) == 0 {
		r.report("Nothing to delete.")
		return nil
	}

	var steps []string
	for _, key := range orphans {
		steps = append(steps, "Delete the key material of "+key+".")
	}
	if err := r.propose(ctx, s, true, steps...); err != nil {
		return err
	}

	for _, key := range orphans {
		in := struct{ CustomKeyStoreId, KeyArn string }{s.id(), key}
		var out struct{ Deleted bool }

		switch err := r.call(ctx, "DeleteOrphanedKeyMaterial", &in, &out); {
		case err != nil:
			return fmt.Errorf("deleting the key material of %s: %w", key, err)
		case out.Deleted:
			r.report("Deleted the key material of %s.", key)
		default:
			r.report("The key material of %s was already deleted.", key)
		}
	}
	return nil
}

func (r *Runner) findOrphans(ctx context.Context, s store, only []string) ([]string, error) {
	in := struct {
		CustomKeyStoreId string
		BackingKeyIds    []string
	}{CustomKeyStoreId: s.id()}

	var kmsKeys []string
	for _, key := range only {
		if match := backingKeyID.FindStringSubmatch(strings.ToLower(key)); match != nil {
			in.BackingKeyIds = append(in.BackingKeyIds, match[1])
		} else if keys.WellFormed(path.Base(key)) {
			kmsKeys = append(kmsKeys, key)
		} else {
			return nil, &Error{fmt.Sprintf("%q is not a key ID, key ARN or backing key ID", key), listHint}
		}
	}

	var list orphanList
	switch err := r.call(ctx, "ListOrphanedKeyMaterial", &in, &list); {
	case errors.Is(err, errUnsupported):
		return nil, &Error{"only a keyward server can delete orphans by itself", byHand}
	case err != nil:
		return nil, fmt.Errorf("listing orphaned key material: %w", err)
	case len(only) > 0:
		return r.selectOrphans(ctx, s, list, kmsKeys)
	}

	for _, kept := range list.Kept {
		r.say("Keeping %q (ID 0x%s): %s.", kept.Label, kept.BackingKeyId, kept.Reason)
	}
	if len(list.Kept) > 0 {
		r.say("To delete such key material yourself, %s", byHand)
	}
	return list.KeyArns, nil
}

// selectOrphans returns the orphans that the operator has named. It fails unless the other names are
// known to have no key material, so that a mistake does not look like an orphan that is already gone.
func (r *Runner) selectOrphans(ctx context.Context, s store, list orphanList, kmsKeys []string) ([]string, error) {
	var selected []string

	for _, key := range list.BackingKeys {
		if key.InUse {
			return nil, &Error{"an existing KMS key uses backing key " + key.BackingKeyId, listHint}
		}
		if err := list.checkKept(s, func(k keptKey) bool { return k.BackingKeyId == key.BackingKeyId }); err != nil {
			return nil, err
		}
		if key.KeyArn != "" {
			selected = append(selected, key.KeyArn)
		}
	}

	for _, key := range kmsKeys {
		named := func(arn string) bool { return arn == key || strings.HasSuffix(arn, ":key/"+key) }
		if at := slices.IndexFunc(list.KeyArns, named); at >= 0 {
			selected = append(selected, list.KeyArns[at])
			continue
		}

		if err := r.checkDeleted(ctx, key); err != nil {
			return nil, err
		}
		if err := list.checkKept(s, func(k keptKey) bool { return named(k.Label) }); err != nil {
			return nil, err
		}
	}

	slices.Sort(selected)
	return slices.Compact(selected), nil
}

// checkKept returns an error if the server would keep a key that the operator has named.
func (l orphanList) checkKept(s store, named func(keptKey) bool) error {
	at := slices.IndexFunc(l.Kept, named)
	if at < 0 {
		return nil
	}

	kept := l.Kept[at]
	exec := s.command("exec", "--", "key", "delete", "--filter", "attr.id=0x"+kept.BackingKeyId)
	return &Error{
		Reason: fmt.Sprintf("cannot delete %q: %s", kept.Label, kept.Reason),
		Hint:   byHand + "; if you are sure that it is not needed: " + exec,
	}
}

func (r *Runner) checkDeleted(ctx context.Context, key string) error {
	switch _, err := r.kms().DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: &key}); {
	case err == nil:
		return &Error{fmt.Sprintf("KMS key %s has not been deleted", key), listHint}
	case !hasCode(err, "NotFoundException"):
		return &Error{fmt.Sprintf("KMS key %s is not an orphan, and may still exist: %v", key, err), listHint}
	default:
		return nil
	}
}
