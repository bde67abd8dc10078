package token

import (
	"context"
	"fmt"
	"slices"
	"time"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/pkcs11/rpc"
)

// listMechanisms also works without HSMs. It leaves out Ed25519 only once they have reported FIPS mode.
func (m *Module) listMechanisms(ctx context.Context, call *rpc.Call) (rpc.Reply, error) {
	s, err := m.slot(call)
	if err != nil {
		return nil, err
	}
	hidden := map[string]bool{hsmproto.TypeMLDSA: !m.listsMLDSA(ctx, s, call.Room)}
	s.mu.Lock()
	hidden[hsmproto.TypeEd25519] = s.hsms != nil && !s.notFIPS.Load()
	s.mu.Unlock()
	types := make([]uint64, 0, len(mechanisms))
	for t, how := range mechanisms {
		if !hidden[how.keyType] {
			types = append(types, uint64(t))
		}
	}
	slices.Sort(types)
	return rpc.Reply{rpc.Numbers{Value: types, Room: call.Room}}, nil
}

// listsMLDSA reports whether the list has the mechanisms of ML-DSA. They are from version 3.2 of the standard, and older bindings such as
// PyKCS11 1.5.12 fail on a number that they do not know. The mechanisms work whether they are listed or not.
func (m *Module) listsMLDSA(ctx context.Context, s *slot, room rpc.Room) bool {
	if s.ListMLDSA != nil {
		return *s.ListMLDSA
	}
	// The call after one for the length does not search, so the list fits the program's buffer, unless another thread lists in between.
	lengthOnly := room == 0
	if counted := s.counted.Swap(lengthOnly); !counted {
		found, err := s.findsMLDSA(ctx)
		if err != nil {
			_, _ = fmt.Fprintf(m.log, "keyward pkcs11: ML-DSA is not listed without KEYWARD_PKCS11_LIST_ML_DSA=true, because the search for keys failed: %v\n", err)
		}
		s.hasMLDSA.Store(found)
	}
	return s.hasMLDSA.Load()
}

// listTimeout limits the wait for silent HSMs, because programs list the mechanisms of all tokens when they start.
const listTimeout = 2 * time.Second

// findsMLDSA reports whether the program can see an ML-DSA key. After listTimeout, the attempt to connect goes on for later calls.
// It does not repeat a pending login, because a wrong PIN would count towards the lockout without the program's knowledge.
func (s *slot) findsMLDSA(ctx context.Context) (bool, error) {
	search := s.publicPage
	if hsms, err := s.use(); err == nil {
		search = hsms.FindKeys
	}
	var page hsmproto.FindKeysReply
	done := make(chan error, 1)
	go func() {
		defer func() {
			if cause := recover(); cause != nil {
				done <- rpc.NewPanicError(cause)
			}
		}()
		var err error
		page, err = search(ctx, hsmproto.FindKeysRequest{Type: new(hsmproto.TypeMLDSA), Max: 1})
		done <- err
	}()
	select {
	case err := <-done:
		return page.Total > 0, err
	case <-time.After(listTimeout):
		return false, fmt.Errorf("no HSM responded within %v", listTimeout)
	}
}
