package operator

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/catalog"
)

// InspectHsmKeysInput selects keys of a cluster.
type InspectHsmKeysInput struct {
	ClusterId  *string
	Text       *string // a part of any member of HsmKey, in any case
	MaxResults *int64  // 1000 if absent
}

// InspectHsmKeysOutput has the newest of the matching keys, newest first.
type InspectHsmKeysOutput struct {
	Keys     []HsmKey
	Matching *int64     // the number of matching keys, including those beyond MaxResults
	Time     *time.Time // when the cluster had these keys
	// FromBackup is set if no HSM answered. The keys are those of the cluster's latest backup then.
	FromBackup *bool
}

// HsmKey is a token key or certificate in the HSMs of a cluster.
type HsmKey struct {
	Label *string
	Id    *string // as CloudHSM CLI writes it: 0x0123
	Class *string // "secret-key", "private-key", "public-key" or "certificate"
	Owner *string
	KeyId *string // of the KMS key whose material this is
	Alias *string // of that KMS key, if the caller may read it
}

const hsmKeysPage = 1000

// inspectHsmKeys lists the keys of all users of a cluster's HSMs, without a login. No API of AWS shows them, and a crypto user sees only
// its own. So the name begins with none of the verbs that policies for readers allow by wildcards, such as "keyward:List*".
func (s *HSMService) inspectHsmKeys(ctx context.Context, c *operation.Call, in *InspectHsmKeysInput) (*InspectHsmKeysOutput, error) {
	cluster, err := s.Clusters.Cluster(ctx, c.Scope, *in.ClusterId)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, fault.New("NotFoundException", "Cluster %s does not exist.", *in.ClusterId)
	}
	if err != nil {
		return nil, err
	}
	c.AddResource("AWS::CloudHSM::Cluster", cluster.ARN())
	out := &InspectHsmKeysOutput{Keys: []HsmKey{}, Matching: new(int64), Time: aws.Time(s.Clock.Now())}
	held, backup, err := s.Clusters.HeldKeys(ctx, cluster)
	if err != nil {
		return nil, err
	}
	out.FromBackup = aws.Bool(backup != nil)
	if backup != nil {
		out.Time = &backup.Created
	}
	aliases, err := s.aliasesInHsms(ctx, c)
	if err != nil {
		return nil, err
	}
	text, limit := strings.ToLower(aws.ToString(in.Text)), int(cmp.Or(aws.ToInt64(in.MaxResults), hsmKeysPage))
	for _, k := range slices.Backward(held) {
		id, alias := "", aliases[k.KmsKey]
		if len(k.ID) > 0 {
			id = "0x" + hex.EncodeToString(k.ID)
		}
		if !slices.ContainsFunc([]string{k.Label, id, k.Class, k.Owner, k.KmsKey, alias}, func(s string) bool { return strings.Contains(strings.ToLower(s), text) }) {
			continue
		}
		if *out.Matching++; len(out.Keys) < limit {
			out.Keys = append(out.Keys, HsmKey{
				Label: &k.Label, Id: operation.Optional(id), Class: &k.Class, Owner: &k.Owner, KeyId: operation.Optional(k.KmsKey), Alias: operation.Optional(alias),
			})
		}
	}
	return out, nil
}

// aliasesInHsms returns the first alias of each KMS key in an AWS CloudHSM key store by the key's ID, as far as the caller may read them.
func (s *HSMService) aliasesInHsms(ctx context.Context, c *operation.Call) (map[string]string, error) {
	found, err := s.Keys.Catalog.FindKeys(ctx, c, catalog.Filter{Origins: []string{"AWS_CLOUDHSM"}})
	aliases := make(map[string]string)
	for _, k := range found.Keys {
		if len(k.Aliases) > 0 {
			aliases[*k.KeyId] = k.Aliases[0]
		}
	}
	return aliases, err
}
