package gather

import (
	"context"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/diagnosis"
)

// readSessions reads when a connected key store last had no free session. Like readLogs, it only works with keyward.
func (g *gatherer) readSessions(ctx context.Context, store *string) diagnosis.Fact[time.Time] {
	f := readKeyward(ctx, g, "GetKeyStoreSessions", func(ctx context.Context) (time.Time, error) {
		in := struct{ CustomKeyStoreId *string }{store}
		var out struct{ LastRefused *time.Time }
		err := operatorclient.New(g.AWS).Call(ctx, "GetKeyStoreSessions", &in, &out)
		return aws.ToTime(out.LastRefused), err
	})
	return optional(g, diagnosis.LinkStore, "HSM session usage", f)
}

// readLastError reads why a disconnected key store could not connect. Like readLogs, it only works with keyward.
func (g *gatherer) readLastError(ctx context.Context, store *string) diagnosis.Fact[kmstypes.ConnectionErrorCodeType] {
	f := readKeyward(ctx, g, "GetLastConnectionError", func(ctx context.Context) (kmstypes.ConnectionErrorCodeType, error) {
		in := struct{ CustomKeyStoreId *string }{store}
		var out struct {
			ConnectionErrorCode kmstypes.ConnectionErrorCodeType
		}
		err := operatorclient.New(g.AWS).Call(ctx, "GetLastConnectionError", &in, &out)
		return out.ConnectionErrorCode, err
	})
	return optional(g, diagnosis.LinkStore, "the last connection error", f)
}
