package operator

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/kms/keys"
)

// failureLookback is how long a failed call shows that clients need some key material.
const failureLookback = 24 * time.Hour

// readNeededMaterial returns the beginnings of the IDs of key material that the newest failed calls
// with a key have lacked. After a restore, they are the only trace of a later rotation.
func (r *keyReturn) readNeededMaterial(ctx context.Context, k *keys.Key) (prefixes []string, _ error) {
	found, err := r.Trail.Find(ctx, cloudtrail.Filter{
		Scope: k.Scope,
		Attributes: []types.LookupAttribute{
			{AttributeKey: types.LookupAttributeKeyResourceName, AttributeValue: new(k.ARN())},
		},
		OnlyFailed: true,
		Start:      new(r.Clock.Now().Add(-failureLookback)),
		Limit:      historyPage,
		Inner:      true,
	})

	for _, event := range found.Events {
		var e keyEvent
		if json.Unmarshal([]byte(aws.ToString(event.CloudTrailEvent)), &e) != nil || len(e.Resources) == 0 {
			continue
		}

		// The second resource of a ReEncrypt is its destination.
		if id := e.AdditionalEventData.MissingKeyMaterialID; id != "" && e.Resources[0].ARN == k.ARN() {
			prefixes = append(prefixes, id)
		}
	}
	return prefixes, err
}

// lacksNeededMaterial reports whether some of the failed calls would fail again with k.
func (h keyHistory) lacksNeededMaterial(k *keys.Key) bool {
	return slices.ContainsFunc(h.needed, func(prefix string) bool {
		has := func(m *keys.MaterialRecord) bool { return strings.HasPrefix(m.ID, prefix) }
		return !slices.ContainsFunc(k.Materials(), has)
	})
}
