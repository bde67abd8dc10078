package catalog

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

// Filter selects customer managed keys. Its zero value selects all of them.
type Filter struct {
	Text             string   // words that the ID, aliases, description, tags or key store ID of a key contain
	States           []string // any of them; all if empty, as with Origins and Specs
	Origins          []string
	Specs            []string
	StoreID          string
	TagKey, TagValue string
}

// FoundKey is a key with its labels, as far as the caller may read them.
type FoundKey struct {
	*types.KeyMetadata
	Aliases []string
	Tags    []types.Tag
	LastUse keys.LastUse // see AddLastUses; without the last seconds, and zero if no use is recorded

	snapshot *keys.Snapshot
}

// FoundKeys are the keys that match a filter.
type FoundKeys struct {
	Keys []FoundKey // in the order of their IDs
	// Hidden is the number of keys that the caller may not describe. It does not depend on the filter, because that would reveal their properties.
	Hidden int
}

// FindKeys returns the keys of the caller's account and Region that match a filter and that the caller may describe. The caller needs
// permission to list keys, which FindKeys does not check.
func (s *Service) FindKeys(ctx context.Context, call *operation.Call, f Filter) (found FoundKeys, err error) {
	all, err := s.Records.All(ctx, call.Scope)
	if err != nil {
		return found, exception.Internal("listing keys", err)
	}
	if len(all) == 0 {
		return found, nil
	}
	aliases, err := s.visibleAliases(ctx, call, all)
	if err != nil {
		return found, err
	}
	words := strings.Fields(strings.ToLower(f.Text))
	for n, k := range all {
		if k.Managed {
			continue
		}
		if may, err := s.Access.May(ctx, call, "DescribeKey", k); err != nil {
			return found, err
		} else if !may {
			found.Hidden++
			continue
		}
		one := FoundKey{KeyMetadata: s.Records.Metadata(k), Aliases: aliases[n], snapshot: k}
		if err := s.addTags(ctx, call, &one); err != nil {
			return found, err
		}
		if f.matches(&one, words) {
			found.Keys = append(found.Keys, one)
		}
	}
	return found, nil
}

// addTags adds the tags of a key if the caller may read them.
func (s *Service) addTags(ctx context.Context, call *operation.Call, to *FoundKey) error {
	if len(to.snapshot.Tags) == 0 {
		return nil
	}

	may, err := s.Access.May(ctx, call, "ListResourceTags", to.snapshot)
	if may {
		to.Tags = to.snapshot.Tags
	}
	return err
}

// usePage is the number of keys whose last uses are read at once.
const usePage = 1000

// AddLastUses adds the last uses that the caller may read. They are not cached, so callers first select
// the keys that they need.
func (s *Service) AddLastUses(ctx context.Context, call *operation.Call, found []FoundKey) error {
	for page := range slices.Chunk(found, usePage) {
		ids := operation.Each(page, func(k FoundKey) string { return k.snapshot.ID })
		uses, err := s.Store.LastUses(ctx, call.Scope, ids)
		if err != nil {
			return exception.Internal("reading the last uses of keys", err)
		}

		for n := range page {
			k := page[n].snapshot
			last := uses[k.ID]
			if last.Operation == "" || last.Time.Before(k.Created) {
				continue
			}

			if may, err := s.Access.May(ctx, call, "GetKeyLastUsage", k); err != nil {
				return err
			} else if may {
				page[n].LastUse = last
			}
		}
	}
	return nil
}

// visibleAliases returns the names of each key's aliases, or none if the caller may not list aliases.
func (s *Service) visibleAliases(ctx context.Context, call *operation.Call, all []*keys.Snapshot) ([][]string, error) {
	names := make([][]string, len(all))

	may, err := s.Access.May(ctx, call, "ListAliases", nil)
	if may && err == nil {
		names, err = s.Records.AliasesOfAll(ctx, all)
	}
	if err != nil {
		return nil, exception.Internal("listing aliases", err)
	}
	return names, nil
}

// matches reports whether a key matches the filter. words is f.Text, split and in lower case.
func (f *Filter) matches(k *FoundKey, words []string) bool {
	oneOf := func(all []string, value string) bool { return len(all) == 0 || slices.Contains(all, value) }
	store := aws.ToString(k.CustomKeyStoreId)
	if !oneOf(f.States, string(k.KeyState)) || !oneOf(f.Origins, string(k.Origin)) || !oneOf(f.Specs, string(k.KeySpec)) ||
		f.StoreID != "" && f.StoreID != store {
		return false
	}
	if (f.TagKey != "" || f.TagValue != "") && !slices.ContainsFunc(k.Tags, func(t types.Tag) bool {
		return (f.TagKey == "" || f.TagKey == *t.TagKey) && (f.TagValue == "" || f.TagValue == *t.TagValue)
	}) {
		return false
	}
	if len(words) == 0 {
		return true
	}
	const aliasPrefix = "alias/"
	texts := []string{*k.KeyId, *k.Description, store}
	for _, alias := range k.Aliases {
		texts = append(texts, strings.TrimPrefix(alias, aliasPrefix))
	}
	for _, t := range k.Tags {
		texts = append(texts, *t.TagKey, *t.TagValue)
	}
	text := strings.ToLower(strings.Join(texts, "\n"))
	full := strings.ToLower(strings.Join(append([]string{*k.Arn}, k.Aliases...), "\n"))
	return !slices.ContainsFunc(words, func(word string) bool {
		// What all names have in common, such as "alias" and "aws", finds nothing.
		isFull := strings.HasPrefix(word, aliasPrefix) || strings.HasPrefix(word, "arn:")
		return !strings.Contains(text, word) && !(isFull && strings.Contains(full, word))
	})
}

// Order is an order of keys. Keys without the property are last, in both directions.
type Order struct {
	By   string // a name in orders
	Down bool
}

// orders returns the values by which keys are sorted.
var orders = map[string]func(*FoundKey) string{
	"Alias": func(k *FoundKey) string {
		if len(k.Aliases) == 0 {
			return ""
		}
		return k.Aliases[0]
	},
	"KeyId":        func(k *FoundKey) string { return *k.KeyId },
	"KeyState":     func(k *FoundKey) string { return string(k.KeyState) },
	"KeySpec":      func(k *FoundKey) string { return string(k.KeySpec) },
	"KeyUsage":     func(k *FoundKey) string { return string(k.KeyUsage) },
	"Origin":       func(k *FoundKey) string { return string(k.Origin) },
	"CreationDate": func(k *FoundKey) string { return sortable(k.CreationDate) },
	"DeletionDate": func(k *FoundKey) string { return sortable(k.DeletionDate) },
	"ValidTo":      func(k *FoundKey) string { return sortable(k.ValidTo) },
	"LastUse":      func(k *FoundKey) string { return sortable(&k.LastUse.Time) },
}

// sortable returns a text for a time, so that later times have greater texts.
func sortable(t *time.Time) string {
	if t == nil || t.IsZero() {
		return ""
	}
	return t.UTC().Format("2006-01-02T15:04:05.000")
}

// Place is the place of a key in an order.
type Place struct{ Value, KeyID string }

// Place returns the place of k.
func (o Order) Place(k *FoundKey) Place { return Place{orders[o.By](k), *k.KeyId} }

// Compare compares two places.
func (o Order) Compare(a, b Place) int {
	switch {
	case a.Value == b.Value:
		return strings.Compare(a.KeyID, b.KeyID)
	case a.Value == "" || b.Value == "":
		return strings.Compare(b.Value, a.Value)
	case o.Down:
		return strings.Compare(b.Value, a.Value)
	default:
		return strings.Compare(a.Value, b.Value)
	}
}

// Sort sorts keys.
func (o Order) Sort(all []FoundKey) {
	type placed struct {
		Place // computed once, because it may format a date
		key   *FoundKey
	}

	unsorted := slices.Clone(all)
	order := make([]placed, len(all))
	for n := range unsorted {
		order[n] = placed{o.Place(&unsorted[n]), &unsorted[n]}
	}

	slices.SortFunc(order, func(a, b placed) int { return o.Compare(a.Place, b.Place) })
	for n, p := range order {
		all[n] = *p.key
	}
}
