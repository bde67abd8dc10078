package operator

import (
	"context"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
)

// Replacer replaces the installation's own secrets, which a rotation of the root key only encrypts again.
type Replacer interface {
	// Replace stores the new secrets with the event, and waits until this process uses them.
	Replace(ctx context.Context, event *audit.Event, withoutRotation bool) (*ReplaceSecretsOutput, error)
}

// ReplaceSecretsInput is the input of ReplaceSecrets.
type ReplaceSecretsInput struct {
	// WithoutRotation allows the call although the root key was not rotated since the last one.
	WithoutRotation *bool
}

// ReplaceSecretsOutput describes what was replaced.
type ReplaceSecretsOutput struct {
	Rotated       *time.Time // when the root key was last rotated; nil if it never was
	EndedSessions *int64
	TrailKey      *string // the fingerprint of the new key for digests

	// Endpoint is the source of the endpoint's certificate in the process that answers: one of the constants below, or nil without TLS.
	Endpoint *string
	// Problem is set if the endpoint's keys are not replaced yet. The installation keeps trying.
	Problem *string
	// AuthorityFile has the certificate of the new authority, and AuthorityHash is the SHA-256 of that certificate.
	AuthorityFile, AuthorityHash *string
	// LeftAtCA describes the old accounts and certificates by ACME that were not ended.
	LeftAtCA []string

	// OldAccessKeys are the active access keys from before the rotation, each as its ID and account. OtherAccessKeys are the other active ones.
	OldAccessKeys, OtherAccessKeys []string
	// ClientSecrets are the identity providers at which the installation has a secret. Only they can replace it.
	ClientSecrets []string

	// SilentNodes has a warning for each node with a grace that has not confirmed the change.
	SilentNodes []string
}

// Values of ReplaceSecretsOutput.Endpoint.
const (
	EndpointSelfSigned = "SELF_SIGNED"
	EndpointACME       = "ACME"
	EndpointFiles      = "FILES"
)

func (s *InstallationService) replaceSecrets(ctx context.Context, c *operation.Call, in *ReplaceSecretsInput) (*ReplaceSecretsOutput, error) {
	providers, err := s.Identity.Providers(ctx, s.FirstAccount)
	if err != nil {
		return nil, err
	}
	out, err := s.Replacer.Replace(ctx, c.Event, aws.ToBool(in.WithoutRotation))
	if err != nil {
		return nil, err
	}
	for _, p := range providers {
		if len(p.SealedSecret) > 0 {
			out.ClientSecrets = append(out.ClientSecrets, p.URL)
		}
	}
	out.SilentNodes = s.confirmChange(ctx, c)
	return out, nil
}
