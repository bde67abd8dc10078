package token

import (
	"context"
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
	hidden := map[string]bool{hsmproto.TypeMLDSA: !s.listsMLDSA(ctx, call.Room)}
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
func (s *slot) listsMLDSA(ctx context.Context, room rpc.Room) bool {
	if s.ListMLDSA != nil {
		return *s.ListMLDSA
	}
	// The list must not grow between the call that returns its length and the call that fills the program's buffer.
	if counted := s.counted.Swap(room == 0); !counted {
		s.hasMLDSA.Store(s.findsMLDSA(ctx))
	}
	return s.hasMLDSA.Load()
}

// listTimeout limits the wait for silent HSMs, because programs list the mechanisms of all tokens when they start.
const listTimeout = 2 * time.Second

// findsMLDSA reports whether the program can see an ML-DSA key. After listTimeout, the attempt to connect goes on for later calls.
func (s *slot) findsMLDSA(ctx context.Context) bool {
	found := make(chan bool, 1)
	go func() {
		page, err := s.page(ctx, hsmproto.FindKeysRequest{Type: new(hsmproto.TypeMLDSA), Max: 1})
		found <- err == nil && page.Total > 0
	}()
	select {
	case yes := <-found:
		return yes
	case <-time.After(listTimeout):
		return false
	}
}
