package catalog

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
)

// The tags with which users of LocalStack choose the ID and the material of a new key (docs/testing/migrate-from-localstack.md).
const (
	IDTag       = "_custom_id_"
	MaterialTag = "_custom_key_material_"
)

// IsMaterialTag reports whether the value of a tag is meant as key material. Events omit it even where the tag has no effect.
func IsMaterialTag(t types.Tag) bool { return aws.ToString(t.TagKey) == MaterialTag }

// MaskMaterial returns a copy of tags with an asterisk for each character of key material, up to limit.
func MaskMaterial(tags []types.Tag, limit int) []types.Tag {
	masked := slices.Clone(tags)
	for i, t := range masked {
		if IsMaterialTag(t) && t.TagValue != nil {
			masked[i].TagValue = aws.String(strings.Repeat("*", min(limit, utf8.RuneCountInString(*t.TagValue))))
		}
	}
	return masked
}
