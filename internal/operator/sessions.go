package operator

import (
	"context"
	"errors"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
)

// getLastConnectionError says why a key store could not connect, also after it was disconnected for the repair.
func (s *HSMService) getLastConnectionError(ctx context.Context, c *operation.Call, in *GetLastConnectionErrorInput) (*GetLastConnectionErrorOutput, error) {
	code, err := s.Stores.LastError(ctx, c.Scope, *in.CustomKeyStoreId)
	if err != nil || code == "" {
		return new(GetLastConnectionErrorOutput), err
	}
	return &GetLastConnectionErrorOutput{ConnectionErrorCode: aws.String(string(code))}, nil
}

// getKeyStoreSessions describes the sessions of a key store. A busy store has so many events that refused operations are hard to find among them.
func (s *HSMService) getKeyStoreSessions(_ context.Context, c *operation.Call, in *GetKeyStoreSessionsInput) (*GetKeyStoreSessionsOutput, error) {
	usage, connected := s.Stores.Usage(c.Scope, *in.CustomKeyStoreId)
	if !connected {
		return nil, fault.New("NotFoundException", "Custom key store %s does not exist or is not connected.", *in.CustomKeyStoreId)
	}
	out := &GetKeyStoreSessionsOutput{
		Sessions: aws.Int64(int64(usage.Sessions)), Busy: aws.Int64(int64(usage.Busy)), Refused: &usage.Refused,
	}
	if !usage.LastRefused.IsZero() {
		out.LastRefused = &usage.LastRefused
	}
	return out, nil
}

// getProxyHealth checks the proxy of an external key store and the test ciphertexts of its keys. The store stays CONNECTED when its proxy fails.
func (s *HSMService) getProxyHealth(ctx context.Context, c *operation.Call, in *GetProxyHealthInput) (*GetProxyHealthOutput, error) {
	h, connected := s.Stores.CheckProxy(ctx, c.Scope, *in.CustomKeyStoreId)
	if !connected {
		return nil, fault.New("NotFoundException", "External key store %s does not exist or is not connected.", *in.CustomKeyStoreId)
	}
	out := &GetProxyHealthOutput{CertificateExpiry: h.CertificateEnd, CertificateStart: h.CertificateStart}
	for _, m := range h.Managers {
		out.KeyManagers = append(out.KeyManagers, m.Status)
	}
	for _, k := range h.Unproven {
		key := UnprovenKey{KeyId: &k.KeyID, XksKeyId: &k.XksKeyID}
		if refused, ok := errors.AsType[*fault.Error](k.Err); ok {
			key.ErrorCode, key.ErrorMessage = &refused.Code, &refused.Message
		} else if k.Err != nil {
			key.ErrorCode, key.ErrorMessage = new("KMSInternalException"), new("The key test failed. See the server log for the cause.")
		}
		out.UnprovenKeys = append(out.UnprovenKeys, key)
	}
	if refused, ok := errors.AsType[*fault.Error](h.Err); ok {
		out.ErrorCode, out.ErrorMessage = &refused.Code, &refused.Message
	} else if h.Err != nil {
		return nil, h.Err
	}
	return out, nil
}
