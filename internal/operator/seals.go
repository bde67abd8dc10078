package operator

import (
	"context"
	"time"

	"keyward/internal/api/operation"
	"keyward/internal/base/rootkey"
)

// SealState describes the stored root key. It contains no secret.
type SealState struct {
	Seals    []rootkey.Seal
	Added    map[int]time.Time // by seal, if known
	Risk     string            // of losing all seals; empty if people can keep a copy of one
	Newest   int               // the number of the secret with which the last rotation ends
	Finished int               // as in RootKey.Progress
	Rotated  time.Time         // when the last rotation finished; zero if unknown
	Problem  *string           // as in RootKey.Progress
}

// ListSealsInput is empty.
type ListSealsInput struct{}

// ListSealsOutput has the seals of the root key, and the state of its rotation.
type ListSealsOutput struct {
	Seals        []Seal
	Risk         *string    // present if no seal is a key file or a passphrase
	Secret       *int64     // the number of the newest secret; 1 before the first rotation
	Rotating     *bool      // the database still has values of an earlier secret
	RotationTime *time.Time // when the last rotation finished
	Problem      *string    // the last error of a rotation that the installation keeps retrying
	HasNodes     *bool      // commands then need --database
}

// Seal is one way to unlock the root key.
type Seal struct {
	SealId    *int64
	Kind      *string    // as in `keyward admin seal list`
	AddedTime *time.Time // when a server noticed it; missing for the installation's first seal
	InUse     *bool      // the process that answers started with it
}

func (s *InstallationService) listSeals(ctx context.Context, _ *operation.Call, _ *ListSealsInput) (*ListSealsOutput, error) {
	state, err := s.RootKey.State(ctx)
	if err != nil {
		return nil, err
	}
	out := &ListSealsOutput{
		Risk: operation.Optional(state.Risk), Secret: new(int64(state.Newest)), Rotating: new(state.Finished < state.Newest),
		RotationTime: optionalTime(state.Rotated), Problem: state.Problem, HasNodes: new(s.hsms.hasNodes()),
	}
	for _, seal := range state.Seals {
		out.Seals = append(out.Seals, Seal{new(int64(seal.ID)), &seal.Kind, optionalTime(state.Added[seal.ID]), &seal.Opener})
	}
	return out, nil
}
