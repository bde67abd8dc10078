package operator

import (
	"context"

	"keyward/internal/api/operation"
	"keyward/internal/base/rootkey"
)

// RootKey rotates the installation's root key.
type RootKey interface {
	// Rotate stores a new secret, and returns the seals that open it. The rest of the rotation is background work.
	// With adopt, it proves the records of an upgraded installation.
	Rotate(ctx context.Context, adopt bool) (*rootkey.Seals, error)
	// Progress returns the number of the secret whose rotation finished last, and the error that delays the next one, if this process knows one.
	Progress(ctx context.Context) (finished int, problem *string, err error)
	// State describes the seals and secrets as they are stored now.
	State(ctx context.Context) (SealState, error)
}

// RotateRootKeyInput is empty. It is also the input of AdoptRecords.
type RotateRootKeyInput struct{}

// RotateRootKeyOutput describes the new secret of the root key.
type RotateRootKeyOutput struct {
	Secret *int64 // the number with which the rotation ends; each rotation adds two secrets, or one without proofs
	// Adopting is set if the rotation proves all records as they are.
	Adopting *bool
	Seals    []string // which open it, such as "1 (key file)"
	// SilentNodes has a warning for each node with a grace that has not confirmed the change.
	SilentNodes []string
}

// GetRootKeyRotationInput is empty.
type GetRootKeyRotationInput struct{}

// GetRootKeyRotationOutput is the progress of rotations.
type GetRootKeyRotationOutput struct {
	Finished *int64  // no secret with a lower number opens anything in the database
	Problem  *string // the last error of a rotation that the installation keeps retrying
}

func (s *InstallationService) rotateRootKey(ctx context.Context, c *operation.Call, _ *RotateRootKeyInput) (*RotateRootKeyOutput, error) {
	return s.rotate(ctx, c, false)
}

// adoptRecords is an operation of its own, so that an earlier release refuses it instead of ignoring a member.
func (s *InstallationService) adoptRecords(ctx context.Context, c *operation.Call, _ *RotateRootKeyInput) (*RotateRootKeyOutput, error) {
	return s.rotate(ctx, c, true)
}

func (s *InstallationService) rotate(ctx context.Context, c *operation.Call, adopt bool) (*RotateRootKeyOutput, error) {
	seals, err := s.RootKey.Rotate(ctx, adopt)
	if err != nil {
		return nil, err
	}
	out := &RotateRootKeyOutput{Secret: new(int64(seals.Goal())), Adopting: new(seals.Adopting()), SilentNodes: s.confirmChange(ctx, c)}
	for _, seal := range seals.List() {
		out.Seals = append(out.Seals, seal.String())
	}
	c.Event.Response.Add("secret", *out.Secret)
	c.Event.Response.Add("seals", out.Seals)
	return out, nil
}

func (s *InstallationService) getRootKeyRotation(ctx context.Context, _ *operation.Call, _ *GetRootKeyRotationInput) (*GetRootKeyRotationOutput, error) {
	finished, problem, err := s.RootKey.Progress(ctx)
	if err != nil {
		return nil, err
	}
	return &GetRootKeyRotationOutput{Finished: new(int64(finished)), Problem: problem}, nil
}
