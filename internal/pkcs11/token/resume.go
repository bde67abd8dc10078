package token

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
)

// state is what a process needs to continue for one that has died. keyward's library keeps it. The successor may be a newer keyward.
//
// Session objects, searches and operations end with their process. Handles of token objects are the same in all processes.
type state struct {
	LastSession uint64
	Slots       []slotState
}

type slotState struct {
	ClusterID string
	Sessions  []sessionState
	Login     *loginState
}

type sessionState struct {
	Handle, SlotID uint64
	Writable       bool
}

type loginState struct {
	User     string
	Password []byte
	// PasswordVersion keeps HSMs from counting the password as wrong after it was changed, so a web server's workers cannot lock the user. It
	// is zero if no HSM has checked the password yet.
	PasswordVersion uint64
}

// saveLogin saves the login that the next process must repeat. nil clears it.
func (s *slot) saveLogin(as *hsmclient.Credentials) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.saved != nil {
		clear(s.saved.Password)
	}
	s.saved = nil
	if as != nil {
		s.saved = &loginState{as.User, bytes.Clone(as.Password.Expose()), as.PasswordVersion}
	}
	s.changed.Store(true)
}

// Save implements rpc.Module.
func (m *Module) Save() []byte {
	changed := false
	for _, s := range m.slots {
		changed = s.changed.Swap(false) || changed
	}
	if !changed {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	all := state{LastSession: m.last}
	for _, s := range m.slots {
		s.mu.Lock()
		defer s.mu.Unlock() // until the password is encoded
		saved := slotState{ClusterID: cmp.Or(s.ClusterID, s.reached), Login: s.saved}
		for handle, open := range m.sessions {
			if open.slot == s {
				saved.Sessions = append(saved.Sessions, sessionState{handle, open.slotID, open.writable})
			}
		}
		all.Slots = append(all.Slots, saved)
	}
	encoded, _ := json.Marshal(all) //nolint:errchkjson // all types can be encoded
	return encoded
}

// Resume implements rpc.Module.
func (m *Module) Resume(ctx context.Context, encoded []byte, ready func()) {
	var all state
	if len(encoded) > 0 {
		if err := json.Unmarshal(encoded, &all); err != nil {
			all = state{}
		}
		_, _ = fmt.Fprintln(m.log, "keyward pkcs11: the previous process has ended; continuing its sessions without their session keys")
	}
	m.last = all.LastSession
	logins := make(map[*slot]*hsmclient.Credentials)
	for i, s := range m.slots {
		s.changed.Store(true)
		if i >= len(all.Slots) || !s.continues(&all.Slots[i]) {
			continue
		}
		s.reached = all.Slots[i].ClusterID
		for _, saved := range all.Slots[i].Sessions {
			m.sessions[saved.Handle] = &session{slot: s, slotID: saved.SlotID, writable: saved.Writable}
			s.countSession(m.sessions[saved.Handle], 1)
		}
		if l := all.Slots[i].Login; l != nil {
			logins[s] = &hsmclient.Credentials{
				User: l.User, Role: hsmproto.RoleCryptoUser, Password: secret.New(l.Password), PasswordVersion: l.PasswordVersion,
			}
			if l.PasswordVersion != 0 { // an unchecked password is not tried again if this process dies while trying it
				s.saveLogin(logins[s])
			}
		}
	}
	ready()
	var trying sync.WaitGroup
	for s, as := range logins {
		trying.Go(func() {
			s.access.Lock()
			defer s.access.Unlock()
			if err := s.tryLogin(ctx, as, time.Time{}); err != nil {
				m.Failed("C_Login", err)
			}
		})
	}
	trying.Wait()
}

// continues reports whether the slot has sessions to continue. If it has another cluster now, their PIN and handles are not for it. A cluster
// of which only addresses are configured has no ID while its HSMs are away.
func (s *slot) continues(saved *slotState) bool {
	return len(saved.Sessions) > 0 && (saved.ClusterID == s.ClusterID || saved.ClusterID == "" || s.ClusterID == "")
}

// stayWith notes which cluster has answered for a slot without an ID. It fails if the sessions began with another one.
func (s *slot) stayWith(clusterID string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ClusterID == "" && s.reached != "" && s.reached != clusterID {
		return fmt.Errorf("the application started with %s, but the configured HSMs now belong to %s: restart the application", s.reached, clusterID)
	}
	s.reached = clusterID
	s.changed.Store(true)
	return nil
}
