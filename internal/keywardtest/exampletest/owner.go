package exampletest

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// Owner operates the example key store.
type Owner struct {
	t       *testing.T
	i       *keywardtest.Installation
	StoreID *string
}

// NewOwner returns the owner of the example key store of i.
func NewOwner(t *testing.T, i *keywardtest.Installation) Owner {
	t.Helper()
	return Owner{t, i, Store(t, i).CustomKeyStoreId}
}

// Disconnect disconnects the key store, and waits until it is DISCONNECTED.
func (o Owner) Disconnect() {
	o.t.Helper()
	_, err := o.i.KMS().DisconnectCustomKeyStore(o.t.Context(), &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: o.StoreID})
	must.Do(o.t, err)
	o.i.Await("DISCONNECTED", func() bool { return Store(o.t, o.i).ConnectionState == types.ConnectionStateTypeDisconnected })
}

// Update gives the key store another password of kmsuser.
func (o Owner) Update(password string) {
	o.t.Helper()
	_, err := o.i.KMS().UpdateCustomKeyStore(o.t.Context(), &kms.UpdateCustomKeyStoreInput{CustomKeyStoreId: o.StoreID, KeyStorePassword: &password})
	must.Do(o.t, err)
}

// Connect connects the key store and checks the resulting state.
func (o Owner) Connect(state types.ConnectionStateType, code types.ConnectionErrorCodeType) {
	o.t.Helper()
	_, err := o.i.KMS().ConnectCustomKeyStore(o.t.Context(), &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: o.StoreID})
	must.Do(o.t, err)
	o.i.Await("the end of CONNECTING", func() bool { return Store(o.t, o.i).ConnectionState != types.ConnectionStateTypeConnecting })
	if s := Store(o.t, o.i); s.ConnectionState != state || s.ConnectionErrorCode != code {
		o.t.Fatalf("the store is %s %s; want %s %s", s.ConnectionState, s.ConnectionErrorCode, state, code)
	}
}
