package gather

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/smithy-go"
	"golang.org/x/sync/errgroup"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/arn"
	"keyward/internal/diagnosis"
)

// readKeys describes the account's KMS keys that are in a custom key store. AWS has no operation that lists them, so without keyward's
// FindKeys it describes each key of the account.
func (g *gatherer) readKeys(ctx context.Context) {
	g.keys = read(ctx, "kms:ListKeys", func(ctx context.Context) (found []kmstypes.KeyMetadata, err error) {
		if g.AWS.BaseEndpoint != nil {
			// Without this permission, FindKeys does not count the keys that it leaves out.
			if _, err = g.kms.ListKeys(ctx, &kms.ListKeysInput{Limit: aws.Int32(1)}); err != nil {
				return nil, err
			}
			if g.InStores != nil {
				found, g.hidden, err = g.InStores(ctx)
				return found, err
			}
			if found, g.hidden, err = FindKeys(ctx, g.AWS, kmstypes.OriginTypeAwsCloudhsm, kmstypes.OriginTypeExternalKeyStore); err == nil {
				return found, nil
			}
		}
		ids, err := listKeys(ctx, g.kms)
		if err != nil {
			return nil, err
		}
		if len(ids) > maxKeys {
			g.hidden = len(ids) - maxKeys
			ids = ids[:maxKeys]
		}
		return g.describeKeys(ctx, ids)
	})
}

// foundPage is the number of keys in a page of FindKeys. With the longest descriptions, a page has about 4 MB.
const foundPage = 500

// FindKeys returns the customer managed keys with one of the origins, or all of them, and the number of keys of any origin that the caller may
// not describe. It needs only permissions of KMS. AWS and the first releases of keyward lack the operation. Of each key's metadata, it returns
// the members of operator.FoundKey.
func FindKeys(ctx context.Context, c aws.Config, origins ...kmstypes.OriginType) (found []kmstypes.KeyMetadata, hidden int, err error) {
	in := struct {
		Origins    []kmstypes.OriginType
		SortBy     string
		MaxResults int64
		NextToken  *string
	}{Origins: origins, SortBy: "KeyId", MaxResults: foundPage} // a key's place in other orders can change between two pages
	for client := operatorclient.New(c); ; {
		var page struct {
			Keys      []kmstypes.KeyMetadata
			Hidden    *int64
			NextToken *string
		}
		if err := client.Call(ctx, "FindKeys", &in, &page); err != nil {
			return nil, 0, err
		}
		if page.Hidden == nil {
			return nil, 0, errors.New("FindKeys: the response is not from a keyward server")
		}
		found = append(found, page.Keys...)
		in.NextToken = page.NextToken
		if in.NextToken == nil {
			return found, int(*page.Hidden), nil
		}
	}
}

// listKeys returns the ARNs of all KMS keys of the account and Region.
func listKeys(ctx context.Context, client *kms.Client) (ids []string, err error) {
	for pages := kms.NewListKeysPaginator(client, &kms.ListKeysInput{Limit: aws.Int32(1000)}); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		for _, k := range page.Keys {
			ids = append(ids, aws.ToString(k.KeyArn))
		}
	}
	return ids, nil
}

func (g *gatherer) describeKeys(ctx context.Context, ids []string) ([]kmstypes.KeyMetadata, error) {
	var mu sync.Mutex
	var inStores []kmstypes.KeyMetadata
	var answered bool // after one answer, a timeout means that the account is large, and not that KMS hangs
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(parallel)
	for _, id := range ids {
		reads.Go(func() error {
			out, err := g.kms.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: &id})
			mu.Lock()
			defer mu.Unlock()
			refused, ok := errors.AsType[smithy.APIError](err)
			answered = answered || ok || err == nil
			denied, late := ok && isDenied(refused.ErrorCode()), answered && errors.Is(err, context.DeadlineExceeded)
			if denied || late {
				g.hidden++
				return nil
			} else if ok && refused.ErrorCode() == "NotFoundException" {
				return nil // deleted meanwhile
			}
			if err == nil && out.KeyMetadata.CustomKeyStoreId != nil {
				inStores = append(inStores, *out.KeyMetadata)
			}
			if err == nil && slices.Contains(diagnosis.WithdrawnStates, out.KeyMetadata.KeyState) {
				g.withdrawn = append(g.withdrawn, id)
			}
			return err
		})
	}
	err := reads.Wait()
	return inStores, err
}

// key describes the KMS key that a diagnosis is about, and tries whether the caller may use it.
func (g *gatherer) key(ctx context.Context, name string) (*diagnosis.Key, error) {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	out, err := g.kms.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: &name})
	if err != nil {
		return nil, fmt.Errorf("describing the key %s: %w", name, err)
	}
	k := &diagnosis.Key{Name: name, Metadata: *out.KeyMetadata, Read: time.Now()}
	if strings.Contains(name, "alias/") { // other Regions may have the same alias
		k.Name = arn.KeyWithAlias(aws.ToString(k.Metadata.Arn), name)
	}
	if k.Withdrawn() {
		if id := aws.ToString(k.Metadata.KeyId); name == id || name == aws.ToString(k.Metadata.Arn) {
			k.Name = arn.KeyWithAlias(name, g.listAliases(ctx, &id)[id])
		}
		k.Changes = g.readKeyChanges(ctx, aws.ToString(k.Metadata.Arn), diagnosis.StateChanges)
	}
	if k.Metadata.KeyState == kmstypes.KeyStatePendingImport {
		k.Files = g.readBackupFiles(ctx, aws.ToString(k.Metadata.Arn))
	}
	if k.Metadata.KeyUsage != kmstypes.KeyUsageTypeEncryptDecrypt || k.Metadata.KeySpec != kmstypes.KeySpecSymmetricDefault {
		if k.Metadata.Enabled {
			k.Use.Missing = &diagnosis.Missing{Why: "the doctor tests only symmetric encryption keys"}
		}
		return k, nil
	}
	if g.NoKeyTest != nil {
		if k.Metadata.Enabled {
			k.Use, k.OnlyEncrypted = g.trySharedKey(ctx, k.Metadata)
		}
		return k, nil
	}
	if denial := g.encryptDenial(ctx, k.Metadata.KeyId); denial != nil {
		k.Denied = denial.ErrorMessage()
	} else if k.Metadata.Enabled {
		k.Use, k.OnlyEncrypted = g.tryKey(ctx, &k.Metadata)
	}
	return k, nil
}

// encryptDenial returns nil unless a dry run shows that the caller may not encrypt with a key.
func (g *gatherer) encryptDenial(ctx context.Context, key *string) smithy.APIError {
	_, err := g.kms.Encrypt(ctx, &kms.EncryptInput{KeyId: key, Plaintext: []byte("dry run"), DryRun: aws.Bool(true)})
	if refused, ok := errors.AsType[smithy.APIError](err); ok && isDenied(refused.ErrorCode()) {
		return refused
	}
	return nil
}

// trySharedKey is tryKey with the operator's own credentials, which another account may allow.
func (g *gatherer) trySharedKey(
	ctx context.Context, key kmstypes.KeyMetadata,
) (_ diagnosis.Fact[*diagnosis.Failure], onlyEncrypted *diagnosis.Missing) {
	operator := g.asOperator()
	key.KeyId = key.Arn

	if operator.encryptDenial(ctx, key.KeyId) != nil {
		return diagnosis.Fact[*diagnosis.Failure]{Missing: g.NoKeyTest}, nil
	}
	return operator.tryKey(ctx, &key)
}

// tryKey encrypts and decrypts with a key, because only a use shows the state of its material. The caller need not be allowed to decrypt.
func (g *gatherer) tryKey(ctx context.Context, key *kmstypes.KeyMetadata) (f diagnosis.Fact[*diagnosis.Failure], onlyEncrypted *diagnosis.Missing) {
	isFailure := isHsmFailure
	if key.Origin == kmstypes.OriginTypeExternalKeyStore {
		isFailure = isProxyFailure
	}
	once := func(o *kms.Options) { o.Retryer = aws.NopRetryer{} } // an error is a result
	f = diagnosis.Fact[*diagnosis.Failure]{Source: "kms:Encrypt", At: time.Now()}
	sealed, err := g.kms.Encrypt(ctx, &kms.EncryptInput{KeyId: key.KeyId, Plaintext: []byte("keyward doctor")}, once)
	if err == nil {
		f.Source = "kms:Decrypt"
		_, err = g.kms.Decrypt(ctx, &kms.DecryptInput{KeyId: key.KeyId, CiphertextBlob: sealed.CiphertextBlob}, once)
	}
	refused, ok := errors.AsType[smithy.APIError](err)
	switch {
	case ok && isFailure(refused):
		f.Value = &diagnosis.Failure{Code: refused.ErrorCode(), Message: refused.ErrorMessage()}
	case ok && sealed != nil && isDenied(refused.ErrorCode()):
		return f, missing(f.Source, err)
	case err != nil: // says nothing about the material
		f = diagnosis.Fact[*diagnosis.Failure]{Missing: missing(f.Source, err)}
	}
	return f, nil
}

// isHsmFailure reports whether an error of a key in an AWS CloudHSM key store comes from its HSMs.
func isHsmFailure(refused smithy.APIError) bool {
	return slices.Contains([]string{"KMSInvalidStateException", "KMSInternalException", "InvalidCiphertextException"}, refused.ErrorCode())
}
