//go:build long

package kms

import (
	"context"
	"errors"
	"reflect"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/smithy-go"

	"keyward/internal/api/xks/xkstest"
	"keyward/internal/keywardtest"
	"keyward/internal/services/kms/keystatetest"
)

// TestKeyStates checks the result of every operation in every key state (internal/services/kms/keys/key-states.csv), through the AWS SDK.
func TestKeyStates(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: append(xkstest.Start(t).Flags(t), "--dev", "--settle-time", "1h")})
	a := &installed{i: i, clients: map[string]*kms.Client{}}
	stores, err := a.client("us-east-1").DescribeCustomKeyStores(t.Context(), &kms.DescribeCustomKeyStoresInput{})
	if err != nil {
		t.Fatal(err)
	}
	external, err := i.KMS().CreateCustomKeyStore(t.Context(), xkstest.Store("Outside"))
	if err == nil {
		_, err = i.KMS().ConnectCustomKeyStore(t.Context(), &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: external.CustomKeyStoreId})
	}
	if err != nil {
		t.Fatal(err)
	}
	a.await(*external.CustomKeyStoreId, types.ConnectionStateTypeConnected)
	a.stores = map[types.OriginType]string{
		types.OriginTypeAwsCloudhsm: *stores.CustomKeyStores[0].CustomKeyStoreId, types.OriginTypeExternalKeyStore: *external.CustomKeyStoreId,
	}
	keystatetest.Play(t, a, "arn:aws:iam::111122223333:user/admin", "../../internal/services/kms/keys/key-states.csv")
}

// installed implements the interface through which package keystatetest uses an installation.
type installed struct {
	i         *keywardtest.Installation
	stores    map[types.OriginType]string
	clients   map[string]*kms.Client
	transient [][2]string // Region and ID of each new replica key, until Settle
}

func (a *installed) client(region string) *kms.Client {
	if a.clients[region] == nil {
		config := a.i.Config()
		config.Region = region
		a.clients[region] = kms.NewFromConfig(config)
	}
	return a.clients[region]
}

// Invoke calls an operation by its name.
func (a *installed) Invoke(region, operation string, in any) (any, error) {
	method := reflect.ValueOf(a.client(region)).MethodByName(operation)
	results := method.Call([]reflect.Value{reflect.ValueOf(context.Background()), reflect.ValueOf(in)})
	if err, failed := results[1].Interface().(error); failed {
		return nil, err
	}
	if replicate, ok := in.(*kms.ReplicateKeyInput); ok {
		a.transient = append(a.transient, [2]string{*replicate.ReplicaRegion, *replicate.KeyId})
	}
	return results[0].Interface(), nil
}

func (a *installed) Refusal(err error) (code, message string) {
	var refusal smithy.APIError
	if !errors.As(err, &refusal) {
		return "", err.Error()
	}
	return refusal.ErrorCode(), refusal.ErrorMessage()
}

func (a *installed) Store(origin types.OriginType) string { return a.stores[origin] }

func (a *installed) Disconnect() {
	a.i.T.Helper()
	for _, id := range a.stores {
		if _, err := a.i.KMS().DisconnectCustomKeyStore(a.i.T.Context(), &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: &id}); err != nil {
			a.i.T.Fatal(err)
		}
		a.await(id, types.ConnectionStateTypeDisconnected)
	}
}

func (a *installed) await(store string, want types.ConnectionStateType) {
	a.i.T.Helper()
	a.i.Await("the key store to be "+string(want), func() bool {
		out, err := a.i.KMS().DescribeCustomKeyStores(a.i.T.Context(), &kms.DescribeCustomKeyStoresInput{CustomKeyStoreId: &store})
		return err == nil && out.CustomKeyStores[0].ConnectionState == want
	})
}

// Settle advances the clock past the settle time and waits until the replica keys are no longer Creating.
func (a *installed) Settle() {
	a.i.T.Helper()
	a.i.Shell(a.i.T.TempDir(), `keyward clock advance 1h --data "$KEYWARD_DATA"`, "")
	for _, key := range a.transient {
		a.i.Await("a replica to settle", func() bool {
			out, err := a.client(key[0]).DescribeKey(a.i.T.Context(), &kms.DescribeKeyInput{KeyId: aws.String(key[1])})
			return err == nil && out.KeyMetadata.KeyState != types.KeyStateCreating
		})
	}
	a.transient = nil
}
