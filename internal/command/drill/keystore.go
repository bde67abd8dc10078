package drill

import (
	"context"
	"fmt"
	"os"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/usertext"
	"keyward/internal/diagnosis"
)

// store returns the key store.
func (s *Site) store(ctx context.Context) (store types.CustomKeyStoresListEntry, err error) {
	if s.Before.Store == "" {
		return s.findStore(ctx)
	}
	return s.performer().Store(ctx, s.Before.Store)
}

// findStore finds the key store by its trust anchor, because operators may rename it and move it to another cluster.
func (s *Site) findStore(ctx context.Context) (store types.CustomKeyStoresListEntry, err error) {
	anchor, err := os.ReadFile(s.cli.anchorFile())
	if err != nil {
		return store, err
	}
	for pages := kms.NewDescribeCustomKeyStoresPaginator(s.kms, &kms.DescribeCustomKeyStoresInput{}); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return store, fmt.Errorf("describing the key stores: %w", err)
		}
		for _, one := range page.CustomKeyStores {
			if usertext.SameCertificates([]byte(aws.ToString(one.TrustAnchorCertificate)), anchor) {
				return one, nil
			}
		}
	}
	return store, fmt.Errorf("%w: no key store has the trust anchor %s", ErrNoCluster, s.cli.anchorFile())
}

// settled waits until the key store is neither connecting nor disconnecting.
func (s *Site) settled(ctx context.Context) (store types.CustomKeyStoresListEntry, err error) {
	err = await(ctx, "the key store to connect or disconnect", stateTimeout, func() (bool, error) {
		store, err = s.store(ctx)
		return store.ConnectionState != types.ConnectionStateTypeConnecting && store.ConnectionState != types.ConnectionStateTypeDisconnecting, err
	})
	return store, err
}

// disconnect disconnects the key store unless it is disconnected.
func (s *Site) disconnect(ctx context.Context) error {
	store, err := s.settled(ctx)
	if err != nil || store.ConnectionState == types.ConnectionStateTypeDisconnected {
		return err
	}
	return s.do(ctx, diagnosis.AWSCall("kms", "DisconnectCustomKeyStore", "CustomKeyStoreId", *store.CustomKeyStoreId))
}

// connect connects the key store, which must be disconnected. It returns a performer.StateError if the connection fails.
func (s *Site) connect(ctx context.Context) error {
	return s.do(ctx, diagnosis.AWSCall("kms", "ConnectCustomKeyStore", "CustomKeyStoreId", s.Before.Store))
}

// reconnect disconnects the key store, gives kmsuser a new password, performs calls, and connects the key store.
func (s *Site) reconnect(ctx context.Context, calls ...call) error {
	if err := s.disconnect(ctx); err != nil {
		return err
	}
	plan := append([]call{{Operation: "user change-password"}}, calls...)
	if err := s.follow(ctx, append(plan, call{Operation: "UpdateCustomKeyStore"})...); err != nil {
		return err
	}
	return s.connect(ctx)
}
