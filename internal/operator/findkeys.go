package operator

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/catalog"
	"keyward/internal/services/kms/keys"
)

// FindKeysInput asks for a page of the customer managed keys that match all given members.
type FindKeysInput struct {
	Text             *string  // words that the ID, aliases, description, tags or key store ID of a key contain
	KeyStates        []string // any of them, as with Origins and KeySpecs
	CustomKeyStoreId *string
	Origins          []string
	KeySpecs         []string
	TagKey           *string
	TagValue         *string
	SortBy           *string // a member of FoundKey or "Alias", which is the default; "-" before it reverses the order
	MaxResults       *int64  // 100 if absent
	NextToken        *string
}

// FindKeysOutput has the matching keys that the caller may describe.
type FindKeysOutput struct {
	Keys      []FoundKey
	Total     *int64  // the number of matching keys on all pages
	Hidden    *int64  // the number of keys that the caller may not describe, whether they match or not
	NextToken *string // nil on the last page
}

// FoundKey is a KMS key. It has members of KMS's KeyMetadata, and the key's aliases, tags and last use as far as the caller may read them.
type FoundKey struct {
	KeyId                    *string
	Arn                      *string
	Description              *string
	KeyState                 *string
	Aliases                  []string
	Tags                     []types.Tag
	KeySpec                  *string
	KeyUsage                 *string
	Origin                   *string
	MultiRegionConfiguration *types.MultiRegionConfiguration
	CustomKeyStoreId         *string
	CreationDate             *time.Time
	DeletionDate             *time.Time
	ValidTo                  *time.Time
	LastUse                  *KeyUse // may lack uses of the last seconds
}

// KeyUse is the last successful cryptographic operation with a key.
type KeyUse struct {
	Operation *string
	Time      *time.Time
}

func keyUse(last *keys.LastUse) *KeyUse {
	if last.Operation == "" {
		return nil
	}
	return &KeyUse{aws.String(string(last.Operation)), &last.Time}
}

const foundPage = 100

// findKeys lists the keys that the caller may describe, even without permission to list all keys. A token has the place of the last key, so that
// changes between two pages neither repeat nor skip others.
func (s *KeyService) findKeys(ctx context.Context, c *operation.Call, in *FindKeysInput) (*FindKeysOutput, error) {
	by, down := strings.CutPrefix(cmp.Or(aws.ToString(in.SortBy), "Alias"), "-")
	order := catalog.Order{By: by, Down: down}
	after, err := readPlace(in.NextToken)
	if err != nil {
		return nil, err
	}
	found, err := s.Keys.Catalog.FindKeys(ctx, c, catalog.Filter{
		Text: aws.ToString(in.Text), States: in.KeyStates, Origins: in.Origins, Specs: in.KeySpecs, StoreID: aws.ToString(in.CustomKeyStoreId),
		TagKey: aws.ToString(in.TagKey), TagValue: aws.ToString(in.TagValue),
	})
	if err != nil {
		return nil, err
	}
	all, err := s.Keys.Access.AuthorizeList(ctx, c, len(found.Keys))
	if err != nil {
		return nil, err
	}
	if !all {
		found.Hidden = 0
	}
	out := &FindKeysOutput{Keys: []FoundKey{}, Total: aws.Int64(int64(len(found.Keys))), Hidden: aws.Int64(int64(found.Hidden))}
	rest := found.Keys
	byUse := by == "LastUse"
	if byUse {
		if err := s.Keys.Catalog.AddLastUses(ctx, c, rest); err != nil {
			return nil, err
		}
	}
	if after != nil {
		rest = slices.DeleteFunc(rest, func(k catalog.FoundKey) bool { return order.Compare(order.Place(&k), *after) <= 0 })
	}
	order.Sort(rest)
	if limit := int(cmp.Or(aws.ToInt64(in.MaxResults), foundPage)); len(rest) > limit {
		rest = rest[:limit]
		out.NextToken, err = writePlace(order.Place(&rest[limit-1]))
		if err != nil {
			return nil, err
		}
	}
	if !byUse {
		if err := s.Keys.Catalog.AddLastUses(ctx, c, rest); err != nil {
			return nil, err
		}
	}
	for i := range rest {
		out.Keys = append(out.Keys, foundKey(&rest[i]))
	}
	return out, nil
}

func foundKey(k *catalog.FoundKey) FoundKey {
	return FoundKey{
		KeyId: k.KeyId, Arn: k.Arn, Description: k.Description, KeyState: aws.String(string(k.KeyState)), Aliases: k.Aliases, Tags: k.Tags,
		KeySpec: aws.String(string(k.KeySpec)), KeyUsage: aws.String(string(k.KeyUsage)), Origin: aws.String(string(k.Origin)),
		MultiRegionConfiguration: k.MultiRegionConfiguration, CustomKeyStoreId: k.CustomKeyStoreId,
		CreationDate: k.CreationDate, DeletionDate: k.DeletionDate, ValidTo: k.ValidTo, LastUse: keyUse(&k.LastUse),
	}
}

func writePlace(p catalog.Place) (*string, error) {
	text, err := json.Marshal(p)
	return aws.String(base64.RawURLEncoding.EncodeToString(text)), err
}

// readPlace returns nil for the first page.
func readPlace(token *string) (*catalog.Place, error) {
	if token == nil {
		return nil, nil
	}
	var p catalog.Place
	text, err := base64.RawURLEncoding.DecodeString(*token)
	if err == nil {
		err = json.Unmarshal(text, &p)
	}
	if err != nil {
		return nil, fault.New("ValidationException", "Invalid NextToken.")
	}
	return &p, nil
}
