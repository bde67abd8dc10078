package xksproxy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"keyward/internal/api/xks"
)

// perform returns the answer to a valid request.
func (p *Proxy) perform(ctx context.Context, s *Settings, r *request) (result any, err error) {
	disabled := slices.Contains(s.DisabledKeys, r.keyID)
	switch {
	case s.Disabled:
		return nil, xks.Errorf(xks.InvalidState, "The key store is disabled.")
	case r.call == xks.GetHealthStatus && p.audit.noRoom.Load():
		return nil, xks.ErrNoAuditLine
	case r.call == xks.GetHealthStatus:
		return p.health.Load(), nil
	case r.keyID == p.HealthKey:
		return nil, xks.Errorf(xks.KeyNotFound, "The key is only for health checks.")
	case disabled && r.call != xks.GetKeyMetadata:
		return nil, xks.Errorf(xks.InvalidState, "The key is disabled.")
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), p.Timeout) // a client that has gone is no fault of the HSMs
	defer cancel()
	switch r.call {
	case xks.GetKeyMetadata:
		result, err = p.describe(ctx, r.keyID, disabled)
	case xks.Encrypt:
		result, err = p.encrypt(ctx, r)
	default:
		var response xks.DecryptResponse
		response.Plaintext, err = p.Keys.Decrypt(ctx, r.keyID, r.ciphertext, r.aad)
		result = response
	}
	if err != nil && ctx.Err() != nil && !errors.Is(err, ctx.Err()) {
		err = fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return result, err
}

func (p *Proxy) describe(ctx context.Context, id string, disabled bool) (xks.KeyMetadata, error) {
	key, err := p.Keys.Find(ctx, id)
	m := xks.KeyMetadata{Spec: key.Spec, Usage: Usage(key), Status: xks.Enabled}
	if disabled {
		m.Status = xks.Disabled
	}
	return m, err
}

// Usage returns what a key may do, in the protocol's words. The result is not nil.
func Usage(key xks.Key) []string {
	usage := []string{}
	if key.Encrypt {
		usage = append(usage, xks.UsageEncrypt)
	}
	if key.Decrypt {
		usage = append(usage, xks.UsageDecrypt)
	}
	return usage
}

// encrypt computes the integrity value before the trial decryption. In the other order, the value could cover a bit that flipped in between.
func (p *Proxy) encrypt(ctx context.Context, r *request) (response xks.EncryptResponse, err error) {
	if !p.trials.MayEncrypt(ctx, r.keyID, TriedKey{p.Folder, p.Keys, r.keyID}) {
		return response, xks.ErrKeyReplaced
	}
	if response.Ciphertext, err = p.Keys.Encrypt(ctx, r.keyID, r.plaintext, r.aad); err != nil {
		return response, err
	}
	p.countEncryption(r.keyID)
	if !r.integrity {
		return response, nil
	}
	response.Integrity = response.IntegrityValue(r.aad)
	decrypted, err := p.Keys.Decrypt(ctx, r.keyID, response.Ciphertext, r.aad)
	if xks.NameOf(err) == xks.InvalidCiphertext || err == nil && !bytes.Equal(decrypted, r.plaintext) {
		err = errors.New("the HSM cannot decrypt what it has just encrypted")
	}
	return response, err
}
