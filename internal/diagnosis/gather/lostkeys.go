package gather

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/smithy-go"

	"keyward/internal/api/operatorclient"
	"keyward/internal/diagnosis"
)

// readLostKeys reads which backups have the keys that the cluster of a connected store lacks. With AWS, the fact is not
// read. Other errors make it Missing if KMS keys lack their material, so that a passing failure does not lead to a move of the store.
func (g *gatherer) readLostKeys(ctx context.Context, s *diagnosis.Store) diagnosis.Fact[diagnosis.LostKeys] {
	in := struct{ ClusterId *string }{s.Entry.CloudHsmClusterId}
	var err error
	f := readKeyward(ctx, g, "FindLostKeys", func(ctx context.Context) (out diagnosis.LostKeys, _ error) {
		err = operatorclient.New(g.AWS).Call(ctx, "FindLostKeys", &in, &out)
		return out, err
	})
	if !hasUnavailableKeys(s) || !hasFindLostKeys(err) {
		f = optional(g, diagnosis.LinkBackups, "keys that exist only in cluster backups", f)
		f.Missing = nil
	}
	return f
}

func hasUnavailableKeys(s *diagnosis.Store) bool {
	return slices.ContainsFunc(s.Keys.Value, func(k kmstypes.KeyMetadata) bool { return k.KeyState == kmstypes.KeyStateUnavailable })
}

// readAliases returns aliases by key ID if a connected store has lost keys. keyward has sent them with s.Lost. If KMS does not list them, the
// report has only IDs.
func (g *gatherer) readAliases(ctx context.Context, s *diagnosis.Store) map[string]string {
	aliases := make(map[string]string)
	for _, m := range s.Lost.Value.Material {
		aliases[m.KeyId] = m.Alias
	}
	if s.Lost.Known() || !hasUnavailableKeys(s) {
		return aliases
	}
	return g.listAliases(ctx, nil)
}

// listAliases returns one alias per key ID, for the given key or, if key is nil, for all keys. Errors are ignored, because
// findings fall back to key IDs.
func (g *gatherer) listAliases(ctx context.Context, key *string) map[string]string {
	aliases := make(map[string]string)
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	for pages := kms.NewListAliasesPaginator(g.kms, &kms.ListAliasesInput{KeyId: key, Limit: aws.Int32(100)}); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			break
		}
		for _, a := range page.Aliases {
			id := aws.ToString(a.TargetKeyId)
			aliases[id] = cmp.Or(aliases[id], aws.ToString(a.AliasName))
		}
	}
	return aliases
}

// hasFindLostKeys reports whether an error of FindLostKeys is from a server that has the operation.
func hasFindLostKeys(err error) bool {
	refused, ok := errors.AsType[smithy.APIError](err)
	if !ok {
		return errors.Is(err, context.DeadlineExceeded)
	}
	return Throttled(err) || strings.Contains(refused.ErrorMessage(), "keyward:FindLostKeys") || // a lack of permission
		slices.Contains([]string{"ConflictException", "HsmUnavailableException", "InternalFailure"}, refused.ErrorCode())
}
