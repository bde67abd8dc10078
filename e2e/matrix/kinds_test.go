//go:build long

package matrix

import (
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"
)

// kind is a kind of KMS key. It determines which operations the key supports.
type kind struct {
	spec   types.KeySpec
	usage  types.KeyUsageType
	origin types.OriginType
}

func (k kind) String() string { return fmt.Sprintf("%s %s %s", k.spec, k.usage, k.origin) }

// kinds returns each key spec of the SDK with each usage that AWS documents for it and each origin. It includes combinations
// that CreateKey rejects, because the page lists them too.
func kinds() []kind {
	var all []kind
	for _, origin := range []types.OriginType{
		types.OriginTypeAwsKms, types.OriginTypeExternal, types.OriginTypeAwsCloudhsm, types.OriginTypeExternalKeyStore,
	} {
		for _, spec := range types.KeySpec("").Values() {
			for _, usage := range usages(spec) {
				all = append(all, kind{spec, usage, origin})
			}
		}
	}
	return all
}

func usages(spec types.KeySpec) []types.KeyUsageType {
	switch name := string(spec); {
	case spec == types.KeySpecSymmetricDefault:
		return []types.KeyUsageType{types.KeyUsageTypeEncryptDecrypt}
	case strings.HasPrefix(name, "HMAC_"):
		return []types.KeyUsageType{types.KeyUsageTypeGenerateVerifyMac}
	case strings.HasPrefix(name, "RSA_"):
		return []types.KeyUsageType{types.KeyUsageTypeEncryptDecrypt, types.KeyUsageTypeSignVerify}
	case strings.HasPrefix(name, "ECC_NIST_P"):
		return []types.KeyUsageType{types.KeyUsageTypeSignVerify, types.KeyUsageTypeKeyAgreement}
	case strings.HasPrefix(name, "ML_KEM_"):
		return []types.KeyUsageType{types.KeyUsageTypeEncapsulateDecapsulate}
	case spec == types.KeySpecSm2:
		return []types.KeyUsageType{types.KeyUsageTypeEncryptDecrypt, types.KeyUsageTypeSignVerify, types.KeyUsageTypeKeyAgreement}
	default:
		return []types.KeyUsageType{types.KeyUsageTypeSignVerify}
	}
}
