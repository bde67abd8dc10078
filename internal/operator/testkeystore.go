package operator

import (
	"context"
	"errors"
	"slices"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// TestKeyStoreInput specifies a connected key store.
type TestKeyStoreInput struct {
	CustomKeyStoreId *string
}

// testKeyStore tests a key store and all its keys, for a caller who may connect it but not use it.
func (s *HSMService) testKeyStore(
	ctx context.Context, c *operation.Call, in *TestKeyStoreInput,
) (*diagnosis.StoreTest, error) {
	switch cluster, err := s.Stores.StoredCluster(ctx, c, *in.CustomKeyStoreId); {
	case err != nil:
		return nil, err
	case cluster == "":
		return s.testProxy(ctx, c, *in.CustomKeyStoreId)
	default:
		return s.testCluster(ctx, c, *in.CustomKeyStoreId, cluster)
	}
}

func (s *HSMService) testCluster(
	ctx context.Context, c *operation.Call, store, cluster string,
) (*diagnosis.StoreTest, error) {
	if _, err := s.Stores.RandomOf(ctx, c.Scope, store, 1); err != nil {
		return failedTest(err)
	}

	all, err := s.Clusters.KmsKeys(ctx, &cloudhsm.Cluster{ID: cluster})
	if errors.Is(err, fault.ErrNoProof) {
		return &diagnosis.StoreTest{Incomplete: true}, nil
	}
	if err != nil {
		return nil, err
	}

	usable, err := s.Stores.BackingKeys(ctx, c, store, hsmproto.FindKeysRequest{
		Attributes: map[string]bool{"encrypt": true, "decrypt": true},
	})
	if err != nil {
		return nil, err
	}

	failing := slices.DeleteFunc(all, func(k cloudhsm.KmsKey) bool { return usable[k.BackingKeyID] })
	unusable, err := s.disclose(ctx, c, failing)
	if err != nil {
		return nil, err
	}
	return &diagnosis.StoreTest{Unusable: *unusable}, nil
}

func (s *HSMService) testProxy(ctx context.Context, c *operation.Call, store string) (*diagnosis.StoreTest, error) {
	health, connected := s.Stores.CheckProxy(ctx, c.Scope, store)
	if !connected {
		return nil, fault.New("CustomKeyStoreInvalidStateException", "Key store %s is not connected.", store)
	}
	if health.Err != nil {
		return failedTest(health.Err)
	}

	var failing []cloudhsm.KmsKey
	var cause error
	for _, k := range health.Unproven {
		switch {
		case k.Denied: // a proxy may deny KMS's own requests, and still serve those of applications
		case k.Err != nil:
			failing = append(failing, cloudhsm.KmsKey{Scope: k.Scope, ID: k.KeyID})
			cause = k.Err
		case cause == nil:
			cause = fault.New("DependencyTimeoutException", "The proxy did not respond to any key test in time.")
		}
	}
	if cause != nil && len(health.Unproven) == health.Keys {
		return failedTest(cause)
	}

	unusable, err := s.disclose(ctx, c, failing)
	if err != nil {
		return nil, err
	}
	return &diagnosis.StoreTest{Unusable: *unusable, Incomplete: len(failing) < len(health.Unproven)}, nil
}

// failedTest returns an exception as a result, unless it shows that no test took place.
func failedTest(err error) (*diagnosis.StoreTest, error) {
	f, ok := fault.As(err)
	if !ok || f.Code == "ThrottlingException" || f.Code == "CustomKeyStoreInvalidStateException" {
		return nil, err
	}
	return &diagnosis.StoreTest{Failure: &diagnosis.Failure{Code: f.Code, Message: f.Message}}, nil
}
