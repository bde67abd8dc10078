package performer

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
)

var storeID = regexp.MustCompile(`^cks-[0-9a-f]{17}$`)

// Store describes the key store with the given ID or name.
func (p Performer) Store(ctx context.Context, store string) (types.CustomKeyStoresListEntry, error) {
	in := &kms.DescribeCustomKeyStoresInput{CustomKeyStoreName: &store}
	if storeID.MatchString(store) {
		in = &kms.DescribeCustomKeyStoresInput{CustomKeyStoreId: &store}
	}

	out, err := kms.NewFromConfig(p.AWS).DescribeCustomKeyStores(ctx, in)
	if err != nil {
		return types.CustomKeyStoresListEntry{}, fmt.Errorf("describing the key store: %w", err)
	}
	if len(out.CustomKeyStores) == 0 {
		return types.CustomKeyStoresListEntry{}, fmt.Errorf("key store %s does not exist", store)
	}
	return out.CustomKeyStores[0], nil
}

// StateError is returned if a key store settles in a state other than the wanted one.
type StateError struct {
	State types.ConnectionStateType
	Code  types.ConnectionErrorCodeType
}

func (e StateError) Error() string { return "the key store is " + e.status() }

func (e StateError) status() string { return strings.TrimSpace(fmt.Sprintf("%s %s", e.State, e.Code)) }

// AwaitStore waits for a connection state, and returns it with its error code, if any.
func (p Performer) AwaitStore(ctx context.Context, store string, wanted types.ConnectionStateType) (string, error) {
	goal := fmt.Sprintf("key store %s to be %s", store, wanted)
	return p.await(ctx, goal, func(ctx context.Context) (observation, error) {
		entry, err := p.Store(ctx, store)
		if err != nil {
			return observation{}, err
		}

		current := StateError{entry.ConnectionState, entry.ConnectionErrorCode}
		switch current.State {
		case wanted:
			return observation{state: current.status(), reached: true}, nil
		case types.ConnectionStateTypeConnecting, types.ConnectionStateTypeDisconnecting:
			return observation{state: current.status()}, nil
		case types.ConnectionStateTypeFailed:
			if wanted == types.ConnectionStateTypeConnected {
				return observation{state: current.status(), failure: current}, nil
			}
		}
		return stalled(current.status(), current), nil
	})
}
