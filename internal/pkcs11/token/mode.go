package token

import (
	"context"
	"errors"
	"fmt"
	"time"

	"keyward/internal/pkcs11/ck"
	"keyward/internal/pkcs11/rpc"
)

// needsMode returns a function that has CKM_RSA_PKCS only outside of FIPS mode. Its refusal names that reason, which no return code does.
func needsMode(f sessionMethod) sessionMethod {
	return func(s *session, ctx context.Context, call *rpc.Call) (rpc.Reply, error) {
		m := call.Mechanism
		if m == nil || m.Type != ck.CKM_RSA_PKCS {
			return f(s, ctx, call)
		}
		if _, err := s.slot.connect(ctx, time.Time{}); err != nil {
			return nil, err
		}
		reply, err := f(s, ctx, call)
		if errors.Is(err, ck.CKR_MECHANISM_INVALID) && !s.slot.notFIPS.Load() {
			err = fmt.Errorf("%w: the cluster is in FIPS mode, in which CKM_RSA_PKCS (PKCS #1 v1.5) only signs and verifies; "+
				"use RSA-OAEP, or a cluster in NON_FIPS mode (docs/hsms/pkcs11.md#fips-mode)", err)
		}
		return reply, err
	}
}

// mechanismInfo waits for the HSMs only if the answer depends on their mode.
func (m *Module) mechanismInfo(ctx context.Context, call *rpc.Call) (rpc.Reply, error) {
	s, err := m.slot(call)
	if err != nil {
		return nil, err
	}
	t := ck.MechanismType(call.Numbers[1])
	if t == ck.CKM_RSA_PKCS {
		// Java asks once, before its login. An error would hide signatures too, so without an HSM the answer is that of FIPS mode.
		_, _ = s.connect(ctx, time.Time{})
	}
	mechanism := s.mechanism(t)
	if mechanism.flags == 0 {
		return nil, ck.CKR_MECHANISM_INVALID
	}
	return rpc.Reply{mechanism.sizes.min, mechanism.sizes.max, mechanism.flags}, nil
}
