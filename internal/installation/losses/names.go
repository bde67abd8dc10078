package losses

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/services/identity"
	"keyward/internal/services/kms/keys"
	"keyward/internal/storage/postgres"
	"keyward/internal/storage/sqlstore"
)

// describeLoss names the changes of a loss for operators. Of equal ones, it keeps the last.
func describeLoss(l postgres.Loss) diagnosis.Loss {
	loss := diagnosis.Loss{To: &l.To}
	if !l.From.IsZero() {
		loss.From = &l.From
	}
	last := make(map[diagnosis.LostChange]int64)
	for _, c := range l.Changes {
		if resource := resourceOf(c); resource != "" {
			change := diagnosis.LostChange{Operation: c.Operation, Resource: resource}
			last[change] = max(last[change], c.Seq)
		}
	}
	for change, number := range last {
		change.Number = number
		loss.Changes = append(loss.Changes, change)
	}
	slices.SortFunc(loss.Changes, func(a, b diagnosis.LostChange) int { return cmp.Compare(a.Number, b.Number) })
	return loss
}

// uncachedResources has words for the references of sqlstore.Uncached.
var uncachedResources = map[string]string{
	sqlstore.KeyStoreStore: diagnosis.AnyKeyStore, sqlstore.ClusterStore: "a cluster or its backups", sqlstore.NetworkStore: "a network",
	"": "a key store, cluster or network",
}

// resourceOf returns the name of a changed record, or "" for keyward's own bookkeeping.
func resourceOf(c postgres.SeenChange) string {
	if name, ok := keys.ARNOf(c.Kind, c.Ref); ok {
		return name
	}
	switch {
	case c.Kind == identity.CacheKind:
		return cmp.Or(c.Ref, "users, roles or sessions")
	case c.Kind == sqlstore.Uncached:
		return uncachedResources[c.Ref]
	case c.Kind == sqlstore.SettingKind && c.Ref == installation.RootKeySetting:
		return "the root key or its seals"
	case c.Kind == sqlstore.SettingKind && c.Operation != "":
		return "the setting " + c.Ref
	}
	return ""
}

// addOwners looks up the users and roles whose IDs or access keys the changes name.
func addOwners(ctx context.Context, store identity.Reader, changes []diagnosis.LostChange) (err error) {
	for i, c := range changes {
		if changes[i].Owner, err = ownerOf(ctx, store, c.Resource); err != nil && !errors.Is(err, fault.ErrNotFound) {
			return err
		}
	}
	return nil
}

func ownerOf(ctx context.Context, store identity.Reader, id string) (string, error) {
	if strings.ContainsAny(id, ": ") { // an ARN, or words
		return "", nil
	}
	switch key, err := store.AccessKey(ctx, id); {
	case err == nil && key.PrincipalID == key.Account:
		return arn.Root(key.Account), nil
	case err == nil:
		id = key.PrincipalID
	case !errors.Is(err, fault.ErrNotFound):
		return "", err
	}
	entity, err := store.EntityByID(ctx, id)
	if err != nil {
		return "", err
	}
	return entity.ARN(), nil
}
