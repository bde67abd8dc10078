package keystore

import (
	"context"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operation"
	"keyward/internal/services/keystore/connection"
)

// connectCustomKeyStore checks the state and the cluster and returns. The connection is established in the background.
// A missing cluster and a cluster without HSMs are reported there, as ConnectionErrorCode.
func (m *Manager) connectCustomKeyStore(ctx context.Context, call *operation.Call, in *kms.ConnectCustomKeyStoreInput) (*kms.ConnectCustomKeyStoreOutput, error) {
	id := value(in.CustomKeyStoreId)
	r, err := m.read(ctx, call.Scope, id)
	if err != nil {
		return nil, err
	}
	addStoreDetails(call, r)
	step := connection.Next(r.State, connection.Connect)
	if step.Verdict == connection.Reject {
		return nil, invalidState(r, connection.Connect)
	}
	if step.Verdict == connection.Accept && r.Proxy == nil {
		cluster, err := m.lookUp(ctx, call.Scope, r.ClusterID)
		if err != nil {
			return nil, err
		}
		if err := cluster.checkConnectable(); err != nil && !cluster.missing {
			return nil, err
		}
	}
	if err := m.changeState(ctx, call, id, connection.Connect); err != nil {
		return nil, err
	}
	return &kms.ConnectCustomKeyStoreOutput{}, nil
}

// disconnectCustomKeyStore cancels a running attempt and starts the teardown. It waits a short time for its end, so
// that the operator's next command, such as logging in as kmsuser, does not fail.
func (m *Manager) disconnectCustomKeyStore(ctx context.Context, call *operation.Call, in *kms.DisconnectCustomKeyStoreInput) (*kms.DisconnectCustomKeyStoreOutput, error) {
	id := value(in.CustomKeyStoreId)
	if err := m.changeState(ctx, call, id, connection.Disconnect); err != nil {
		return nil, err
	}
	if e := m.entry(id); e != nil && e.tornDown != nil {
		select {
		case <-e.tornDown:
		case <-time.After(m.timing.Teardown):
		case <-ctx.Done():
		}
	}
	return &kms.DisconnectCustomKeyStoreOutput{}, nil
}

// changeState applies a trigger to the store. The new attempt number prevents earlier background work from changing the
// record.
func (m *Manager) changeState(ctx context.Context, call *operation.Call, id string, t connection.Trigger) error {
	return m.change(ctx, call.Event, func(tx Tx) (*Record, error) {
		r, err := tx.KeyStore(call.Scope, id)
		if err != nil {
			return nil, asNotFound(err, id)
		}
		addStoreDetails(call, r)
		step := connection.Next(r.State, t)
		switch step.Verdict {
		case connection.NoOp:
			return nil, nil
		case connection.Accept:
			r.State, r.ErrorCode = step.To, ""
			r.Attempt++
			return r, tx.Update(r)
		default:
			return nil, invalidState(r, t)
		}
	})
}

// deleteCustomKeyStore deletes only the record, not the cluster. The state is checked before the keys.
func (m *Manager) deleteCustomKeyStore(ctx context.Context, call *operation.Call, in *kms.DeleteCustomKeyStoreInput) (*kms.DeleteCustomKeyStoreOutput, error) {
	id := value(in.CustomKeyStoreId)
	unclaimed, err := m.store.UnclaimedKeys(ctx, id)
	if err != nil {
		return nil, err
	}
	err = m.change(ctx, call.Event, func(tx Tx) (*Record, error) {
		r, err := tx.KeyStore(call.Scope, id)
		if err != nil {
			return nil, asNotFound(err, id)
		}
		addStoreDetails(call, r)
		step := connection.Next(r.State, connection.Delete)
		if step.Verdict != connection.Accept {
			return nil, invalidState(r, connection.Delete)
		}
		keys, err := tx.HasKeys(r.Scope, r.ID)
		if err != nil {
			return nil, err
		}
		if keys {
			return nil, errHasKeys
		}
		if err := tx.Delete(r); err != nil {
			return nil, err
		}
		r.State = step.To
		return r, nil
	})
	if err != nil {
		return nil, err
	}
	for _, u := range unclaimed {
		m.log.Warn("a failed CreateKey may have left a key in the cluster of a deleted key store",
			"keyStore", id, call.Scope.LogAttr(), "backingKeyId", u.BackingKeyID)
	}
	return &kms.DeleteCustomKeyStoreOutput{}, nil
}
