package keystore

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/base/secret"
	"keyward/internal/base/usertext"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/services/keystore/connection"
)

// createCustomKeyStore does not contact the HSMs, as in AWS. A missing kmsuser or a wrong password is reported only
// when the store connects.
func (m *Manager) createCustomKeyStore(ctx context.Context, call *operation.Call, in *kms.CreateCustomKeyStoreInput) (*kms.CreateCustomKeyStoreOutput, error) {
	if in.CustomKeyStoreType == types.CustomKeyStoreTypeExternalKeyStore {
		id, err := m.createExternal(ctx, call, in)
		if err != nil {
			return nil, err
		}
		return &kms.CreateCustomKeyStoreOutput{CustomKeyStoreId: &id}, nil
	}
	if in.CloudHsmClusterId != nil {
		call.Event.Request.Add("clusterId", *in.CloudHsmClusterId)
	}
	if err := checkCreate(in); err != nil {
		return nil, err
	}
	if err := checkPermission(call, describeClusters); err != nil {
		return nil, err
	}
	cluster, err := m.lookUp(ctx, call.Scope, *in.CloudHsmClusterId)
	if err != nil {
		return nil, err
	}
	fresh, err := m.newRecord(call, in)
	if err != nil {
		return nil, err
	}
	id := fresh.ID
	err = m.change(ctx, call.Event, func(tx Tx) (*Record, error) {
		r, err := m.create(tx, fresh, &cluster)
		if err != nil {
			return nil, err
		}
		call.Event.Response.Add("customKeyStoreId", id)
		return r, nil
	})
	if fault.Is(err, "CustomKeyStoreNameInUseException") || fault.Is(err, "LimitExceededException") {
		id, err = m.repeat(ctx, call, in, err)
	}
	if err != nil {
		return nil, err
	}
	return &kms.CreateCustomKeyStoreOutput{CustomKeyStoreId: &id}, nil
}

// checkCreate checks which parameters are required or allowed for the store of a cluster.
func checkCreate(in *kms.CreateCustomKeyStoreInput) error {
	if membersOfCreate(in) != (proxyMembers{}) {
		return invalid("Parameters of an external key store cannot be used with CustomKeyStoreType AWS_CLOUDHSM.")
	}
	return require(
		member{"cloudHsmClusterId", in.CloudHsmClusterId != nil}, member{"trustAnchorCertificate", in.TrustAnchorCertificate != nil},
		member{"keyStorePassword", in.KeyStorePassword != nil},
	)
}

// member is a member of a request that only one type of store requires.
type member struct {
	name  string
	given bool
}

func require(members ...member) error {
	var missing []string
	for _, m := range members {
		if !m.given {
			missing = append(missing, fmt.Sprintf("Value null at '%s' failed to satisfy constraint: Member must not be null", m.name))
		}
	}
	switch len(missing) {
	case 0:
		return nil
	case 1:
		return invalid("%s", "1 validation error detected: "+missing[0])
	default:
		return invalid("%d validation errors detected: %s", len(missing), strings.Join(missing, "; "))
	}
}

// givenPassword returns the password in a request. The AWS CLI sends a file:// with its line end, which no HSM accepts in a password.
func givenPassword(text string) secret.Bytes { return secret.New(usertext.Secret([]byte(text))) }

// newRecord returns the record for a request. The cluster certificate is added after the checks.
func (m *Manager) newRecord(call *operation.Call, in *kms.CreateCustomKeyStoreInput) (*Record, error) {
	r := &Record{
		Scope: call.Scope, ID: newID(), Name: value(in.CustomKeyStoreName), Created: call.Time,
		ClusterID: *in.CloudHsmClusterId, TrustAnchor: *in.TrustAnchorCertificate, State: connection.Initial,
	}
	password := givenPassword(*in.KeyStorePassword)
	defer password.Wipe()
	var err error
	if r.Password, err = sealPassword(m.sealer, r.ID, password); err != nil {
		return nil, err
	}
	client := make([]byte, hsmclient.ClientIDLength)
	_, _ = rand.Read(client) // rand.Read never returns an error
	if r.Client, err = m.sealer.Seal(purposeClient(r.ID), client); err != nil {
		return nil, fmt.Errorf("sealing the client identity of %s: %w", r.ID, err)
	}
	return r, nil
}

// create checks the store against all others of the scope and inserts it. Both must happen in one transaction.
func (m *Manager) create(tx Tx, fresh *Record, cluster *clusterInfo) (*Record, error) {
	stores, err := tx.KeyStores(fresh.Scope)
	if err != nil {
		return nil, err
	}
	if len(stores) >= m.maximum {
		return nil, tooMany(m.maximum, len(stores))
	}
	if err := checkNew(stores, fresh, cluster); err != nil {
		return nil, err
	}
	certificate := cluster.certificate()
	if err := checkTrustAnchor(fresh.TrustAnchor, certificate, m.now()); err != nil {
		return nil, err
	}
	added := *fresh
	added.ClusterCertificate = certificate.Raw
	if err := tx.Insert(&added); err != nil {
		if errors.Is(err, fault.ErrExists) {
			return nil, errNameInUse
		}
		return nil, err
	}
	return &added, nil
}

// checkNew checks the name and the cluster. AWS does not document the order of these exceptions.
func checkNew(stores []*Record, fresh *Record, cluster *clusterInfo) error {
	if slices.ContainsFunc(stores, func(other *Record) bool { return other.Name == fresh.Name }) {
		return errNameInUse
	}
	if cluster.missing {
		return errClusterNotFound
	}
	certificate := cluster.certificate()
	for _, other := range stores {
		if other.ClusterID == fresh.ClusterID || certificate != nil && bytes.Equal(other.ClusterCertificate, certificate.Raw) {
			return errClusterInUse
		}
	}
	return cluster.usable()
}
