package hsmnode

import (
	"testing"

	"keyward/internal/hsm/hsmproto"
)

// A leader of 0.11.0 admits only members that reply to these operations.
func TestPeerConfirmsItsRelease(t *testing.T) {
	for _, op := range []hsmproto.Op{68, 69} {
		if _, err := new(peerService).call(t.Context(), op, nil); err != nil {
			t.Errorf("operation %d: %v", op, err)
		}
	}
}
