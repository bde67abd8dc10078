package performer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/delay"
)

// Store describes a key store.
func (p Performer) Store(ctx context.Context, id string) (store kmstypes.CustomKeyStoresListEntry, err error) {
	out, err := kms.NewFromConfig(p.AWS).DescribeCustomKeyStores(ctx, &kms.DescribeCustomKeyStoresInput{CustomKeyStoreId: &id})
	if err != nil {
		return store, fmt.Errorf("describing the key store: %w", err)
	}
	if len(out.CustomKeyStores) == 0 {
		return store, fmt.Errorf("the key store %s is gone", id)
	}
	return out.CustomKeyStores[0], nil
}

// StateError is returned if a key store ends in another state than the wanted one.
type StateError struct {
	State kmstypes.ConnectionStateType
	Code  kmstypes.ConnectionErrorCodeType
}

func (e StateError) Error() string {
	return strings.TrimSpace(fmt.Sprintf("the key store is %s %s", e.State, e.Code))
}

// AwaitStore waits while a key store is connecting or disconnecting.
func (p Performer) AwaitStore(ctx context.Context, id string, wanted kmstypes.ConnectionStateType) error {
	return p.await(ctx, "the key store is "+string(wanted), func() (bool, error) {
		s, err := p.Store(ctx, id)
		switch state := s.ConnectionState; {
		case err != nil, state == wanted:
			return true, err
		case state == kmstypes.ConnectionStateTypeConnecting, state == kmstypes.ConnectionStateTypeDisconnecting:
			return false, nil
		default:
			return false, StateError{state, s.ConnectionErrorCode}
		}
	})
}

// awaitActive waits while a cluster or one of its HSMs is being created, and returns id. Both have the same names of states.
func (p Performer) awaitActive(ctx context.Context, cluster, id string) (string, error) {
	return id, p.await(ctx, id+" is ACTIVE", func() (bool, error) {
		in := &cloudhsmv2.DescribeClustersInput{Filters: map[string][]string{"clusterIds": {cluster}}}
		out, err := cloudhsmv2.NewFromConfig(p.AWS).DescribeClusters(ctx, in)
		if err != nil || len(out.Clusters) == 0 {
			return false, err
		}
		c := out.Clusters[0]
		state, message := string(c.State), c.StateMessage
		if at := slices.IndexFunc(c.Hsms, func(h hsmtypes.Hsm) bool { return aws.ToString(h.HsmId) == id }); at >= 0 {
			state, message = string(c.Hsms[at].State), c.Hsms[at].StateMessage
		} else if id != cluster {
			return false, fmt.Errorf("%s is gone", id)
		}
		if state != "ACTIVE" && state != "CREATE_IN_PROGRESS" {
			return false, fmt.Errorf("%s is %s. %s", id, state, aws.ToString(message))
		}
		return state == "ACTIVE", nil
	})
}

func (p Performer) await(ctx context.Context, goal string, reached func() (bool, error)) error {
	if p.Announce != nil {
		p.Announce(goal)
	}
	return Poll(ctx, "until "+goal, p.Interval, p.Limit, reached)
}

// ErrLate is returned if a state is not reached in time.
var ErrLate = errors.New("gave up waiting")

// Poll calls reached until it returns true or an error. goal completes "waiting ".
func Poll(ctx context.Context, goal string, interval, limit time.Duration, reached func() (bool, error)) error {
	for end := time.Now().Add(limit); ; {
		if ok, err := reached(); ok || err != nil {
			return err
		}
		if time.Now().After(end) {
			return fmt.Errorf("waiting %s: %w after %v", goal, ErrLate, limit)
		}
		if !delay.Sleep(ctx, interval) {
			return fmt.Errorf("waiting %s: %w", goal, ctx.Err())
		}
	}
}
