//go:build long

package faults

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
)

const (
	kmsuser         = "kmsuser"
	kmsuserPassword = "orphansearch"
)

// checkOrphans searches the cluster for backing keys without a KMS key (AWS KMS Developer Guide, "Find the KMS key for a key in
// an AWS CloudHSM cluster"). Failed calls may have left some. Connecting the key store deletes them, so a second search must find
// none.
func (r *run) checkOrphans(ctx context.Context) {
	var orphans []string
	for range 2 {
		ok := r.retry(ctx, kmsuser, "searching the cluster for orphaned keys", func(ctx context.Context) (err error) {
			orphans, err = r.searchOrphans(ctx)
			return err
		})
		if !ok || len(orphans) == 0 {
			return
		}
	}
	r.violation(kmsuser, "%d keys of the cluster belong to no KMS key: %s", len(orphans), strings.Join(orphans, ", "))
}

// searchOrphans returns the labels of backing keys without a KMS key. It disconnects the key store meanwhile.
func (r *run) searchOrphans(ctx context.Context) (orphans []string, err error) {
	if err := r.reach(ctx, types.ConnectionStateTypeDisconnected); err != nil {
		return nil, err
	}
	labels, err := r.backingKeys(ctx)
	if err != nil {
		return nil, err
	}
	client := r.api.Load().kms
	_, err = client.UpdateCustomKeyStore(ctx, &kms.UpdateCustomKeyStoreInput{
		CustomKeyStoreId: &r.store, KeyStorePassword: aws.String(kmsuserPassword),
	})
	if err != nil {
		return nil, err
	}
	known := make(map[string]bool)
	for pages := kms.NewListKeysPaginator(client, &kms.ListKeysInput{Limit: aws.Int32(1000)}); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		for _, k := range page.Keys {
			known[aws.ToString(k.KeyArn)] = true
		}
	}
	for _, label := range labels {
		if !known[label] {
			orphans = append(orphans, label)
		}
	}
	r.history.add(kmsuser, "%d backing keys, %d orphans", len(labels), len(orphans))
	return orphans, r.reach(ctx, types.ConnectionStateTypeConnected)
}

// backingKeys logs in as kmsuser and returns the labels of its keys.
func (r *run) backingKeys(ctx context.Context) (labels []string, err error) {
	hsm := r.lastKnown()[0]
	c, err := r.connect(ctx, hsm)
	if err != nil {
		return nil, err
	}
	defer c.close()
	if err := c.logIn(ctx, "admin", hsmproto.RoleAdmin, r.password); err != nil {
		return nil, err
	}
	if _, err := c.ChangePassword(ctx, kmsuser, hsmproto.RoleCryptoUser, secret.FromString(kmsuserPassword)); err != nil {
		return nil, err
	}
	if err := c.logIn(ctx, kmsuser, hsmproto.RoleCryptoUser, kmsuserPassword); err != nil {
		return nil, err
	}
	keys, err := visibleKeys(ctx, c)
	for _, k := range keys {
		if k.Owner == kmsuser { // all users see public keys
			labels = append(labels, k.Label)
		}
	}
	// The key store cannot connect while kmsuser is logged in.
	if logout := c.Logout(ctx); err == nil {
		err = logout
	}
	return labels, err
}

// reach connects or disconnects the key store and waits for the wanted state.
func (r *run) reach(ctx context.Context, want types.ConnectionStateType) error {
	ctx, cancel := context.WithTimeout(ctx, retryTime)
	defer cancel()
	for {
		store, err := r.keyStore(ctx)
		if err != nil {
			return fmt.Errorf("waiting for the key store to be %s: %w", want, err)
		}
		switch store.ConnectionState {
		case want:
			return nil
		case types.ConnectionStateTypeConnected, types.ConnectionStateTypeDisconnected, types.ConnectionStateTypeFailed:
			r.toggleStore(ctx)
		}
		<-time.After(pollEvery)
	}
}
