//go:build long

package server

import (
	"fmt"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
	api "github.com/aws/aws-sdk-go-v2/service/resourcegroupstaggingapi"

	"keyward/internal/services/kms/keys"
)

// TestPagesOfResources reads 10,050 tagged keys, of which the last one has another tag.
func TestPagesOfResources(t *testing.T) {
	g := newGate(t)
	client := api.NewFromConfig(g.config(g.accessKeyID, string(g.secretKey.Expose()), ""))
	const many = 10_050
	g.must(g.data.DB.KMS().Change(t.Context(), nil, func(tx keys.Tx) error {
		for n := range many {
			k := keys.Key{Scope: g.data.Home, ID: fmt.Sprintf("00000000-0000-0000-0000-%012d", n), Version: 1, Tags: []kmstypes.Tag{{TagKey: aws.String("n"), TagValue: aws.String("")}}}
			if n == many-1 {
				k.Tags[0].TagKey = aws.String("last")
			}
			if err := tx.InsertKey(&k); err != nil {
				return err
			}
		}
		return nil
	}))
	read := func(in api.GetResourcesInput) (sizes []int) {
		t.Helper()
		seen := map[string]bool{}
		for pages := api.NewGetResourcesPaginator(client, &in); pages.HasMorePages(); {
			page, err := pages.NextPage(t.Context())
			g.must(err)
			sizes = append(sizes, len(page.ResourceTagMappingList))
			for _, r := range page.ResourceTagMappingList {
				if seen[*r.ResourceARN] {
					t.Errorf("%s is there twice", *r.ResourceARN)
				}
				seen[*r.ResourceARN] = true
			}
		}
		return sizes
	}
	if sizes := read(api.GetResourcesInput{}); len(sizes) != 101 || sizes[0] != 100 || sizes[100] != 50 {
		t.Errorf("pages of 100: %v", sizes)
	}
	if sizes := read(api.GetResourcesInput{TagFilters: filters("last")}); !slices.Equal(sizes, []int{0, 1}) {
		t.Errorf("pages with one match: %v", sizes)
	}
}
