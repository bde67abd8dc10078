package repair

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operatorclient"
	"keyward/internal/services/kms/keys"
)

// orphanList is the output of ListOrphanedKeyMaterial.
type orphanList struct {
	KeyArns []string
	Kept    []struct{ Label, Reason, BackingKeyId string }
}

// DeleteOrphans deletes the key material of deleted KMS keys: of all, or of those with the given IDs or
// ARNs. The server decides what is an orphan, and checks each key again as it deletes it.
func (r *Runner) DeleteOrphans(ctx context.Context, name string, only []string) error {
	s, err := r.inspectCloudHSM(ctx, name)
	if err != nil {
		return err
	}

	for _, key := range only {
		if err := r.checkDeleted(ctx, key); err != nil {
			return err
		}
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

		switch err := operatorclient.New(r.AWS).Call(ctx, "DeleteOrphanedKeyMaterial", &in, &out); {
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

// checkDeleted keeps a mistaken key from looking like an orphan that is already gone.
func (r *Runner) checkDeleted(ctx context.Context, key string) error {
	const hint = "to list the orphans, omit --key and add --dry-run"
	if !keys.WellFormed(path.Base(key)) {
		return &Error{fmt.Sprintf("%q is not the ID or ARN of a KMS key", key), hint}
	}
	if _, err := r.kms().DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: &key}); err == nil {
		return &Error{fmt.Sprintf("KMS key %s has not been deleted", key), hint}
	}
	return nil
}

func (r *Runner) findOrphans(ctx context.Context, s store, only []string) ([]string, error) {
	const byHand = "see docs/troubleshooting/key-material.md#orphaned-key-material"
	unsupported := &Error{"only a keyward 0.8.0 server or later can delete orphans by itself", byHand}
	if r.AWS.BaseEndpoint == nil {
		return nil, unsupported
	}

	var list orphanList
	in := struct{ CustomKeyStoreId string }{s.id()}
	err := operatorclient.New(r.AWS).Call(ctx, "ListOrphanedKeyMaterial", &in, &list)
	if hasCode(err, "UnknownOperationException") {
		return nil, unsupported
	}
	if err != nil {
		return nil, fmt.Errorf("listing orphaned key material: %w", err)
	}

	named := func(arn string) bool {
		return slices.ContainsFunc(only, func(key string) bool {
			return arn == key || strings.HasSuffix(arn, ":key/"+key)
		})
	}

	for _, kept := range list.Kept {
		if named(kept.Label) && !slices.Contains(list.KeyArns, kept.Label) {
			exec := s.command("exec", "--", "key", "delete", "--filter", "attr.id=0x"+kept.BackingKeyId)
			return nil, &Error{
				Reason: fmt.Sprintf("cannot delete %s: %s", kept.Label, kept.Reason),
				Hint:   byHand + "; if you are sure that it is not needed: " + exec,
			}
		}
		r.say("Keeping %q (ID 0x%s): %s.", kept.Label, kept.BackingKeyId, kept.Reason)
	}
	if len(list.Kept) > 0 {
		r.say("To delete such key material yourself, %s", byHand)
	}

	return slices.DeleteFunc(list.KeyArns, func(arn string) bool { return len(only) > 0 && !named(arn) }), nil
}
