//go:build long

package hsmnode

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"keyward/internal/base/durable/disktest"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
)

// TestAuditOnFullDisk: while the audit log cannot be written, an HSM refuses management commands without executing
// them, but still encrypts.
func TestAuditOnFullDisk(t *testing.T) {
	f := newFleet(t)
	p := f.plan(hsmproto.CreateFirst)
	dir := filepath.Join(p.config.Dir, "audit")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=1m"); err != nil {
		t.Skipf("mounting a small file system needs root: %v", err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	p.start()
	t.Cleanup(p.end)
	f.setMembers(p)
	p.until("leader", joined)
	p.initialize()
	p.activate([]string{"alice"})
	alice := p.client().login("alice", hsmproto.RoleCryptoUser, userPassword)
	alice.generate("label", []byte("k1"), 1)
	admin := p.client().login("admin", hsmproto.RoleAdmin, adminPassword)

	empty := disktest.Fill(t, dir)
	var err error
	const enough = 2000 // commands that use up the reserved space
	for n := 0; n < enough && !hsmproto.IsCode(err, hsmproto.CodeUnavailable); n++ {
		err = alice.call(hsmproto.OpGenerateKey, hsmproto.GenerateKeyRequest{
			ID: fmt.Appendf(nil, "%0*d", hsmstate.MaxID, n), Length: 32, MinHsms: 1,
		}, nil)
	}
	refused(t, err, hsmproto.CodeUnavailable)
	bob := hsmproto.UserRequest{User: "bob", Role: hsmproto.RoleCryptoUser, Password: []byte(userPassword)}
	refused(t, admin.call(hsmproto.OpCreateUser, bob, nil), hsmproto.CodeUnavailable)
	if _, err := alice.encrypt([]byte("k1"), "text"); err != nil {
		t.Errorf("encryption depends on the audit log: %v", err)
	}
	empty()
	admin.must(hsmproto.OpCreateUser, bob, nil) // the refused request had no effect
	all := p.since(0)
	if got := all[len(all)-1]; got != "CREATE_USER bob" {
		t.Errorf("the last record is %q", got)
	}
}
