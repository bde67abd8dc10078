package gather

import (
	"context"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/smithy-go"

	"keyward/internal/api/operatorclient"
	"keyward/internal/diagnosis"
)

func isExternal(s kmstypes.CustomKeyStoresListEntry) bool {
	return s.CustomKeyStoreType == kmstypes.CustomKeyStoreTypeExternalKeyStore
}

// readProxy lets KMS check the proxy of a connected external key store, and try its keys. It only works with keyward.
func (g *gatherer) readProxy(ctx context.Context, store *string) diagnosis.Fact[diagnosis.Proxy] {
	return readKeyward(ctx, g, "GetProxyHealth", func(ctx context.Context) (diagnosis.Proxy, error) {
		in := struct{ CustomKeyStoreId *string }{store}
		var out struct {
			ErrorCode, ErrorMessage *string
			KeyManagers             []string
			CertificateExpiry       *time.Time
			CertificateStart        time.Time
			UnprovenKeys            []struct{ KeyId, XksKeyId, ErrorCode, ErrorMessage *string }
		}
		err := operatorclient.New(g.AWS).Call(ctx, "GetProxyHealth", &in, &out)
		p := diagnosis.Proxy{Managers: out.KeyManagers, CertificateExpiry: aws.ToTime(out.CertificateExpiry), CertificateStart: out.CertificateStart}
		if out.ErrorCode != nil {
			p.Failure = &diagnosis.Failure{Code: *out.ErrorCode, Message: aws.ToString(out.ErrorMessage)}
		}
		for _, k := range out.UnprovenKeys {
			failure := diagnosis.Failure{Code: aws.ToString(k.ErrorCode), Message: aws.ToString(k.ErrorMessage)}
			p.Unproven = append(p.Unproven, diagnosis.UnprovenKey{ID: aws.ToString(k.KeyId), XksKeyID: aws.ToString(k.XksKeyId), Failure: failure})
		}
		return p, err
	})
}

// isProxyFailure reports whether an error of a key in an external key store comes from its proxy.
func isProxyFailure(refused smithy.APIError) bool {
	return refused.ErrorCode() == "KMSInternalException" || strings.Contains(refused.ErrorMessage(), "external key store proxy")
}
