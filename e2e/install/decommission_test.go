//go:build long

package install

import "testing"

func TestDecommission(t *testing.T) {
	const page = "getting-started/install.md"
	h := newHost(t, newNetwork(t), writePaper)
	h.sh(emptySetup)

	secrets := []string{
		"/var/lib/keyward", "/var/lib/keyward-setup", "/var/backups/keyward", "/root/alice.env",
		"/etc/keyward/seal.key", "/etc/keyward/backup-passphrase",
	}
	t.Log(h.sh(commands(t, page, "purge"), secrets...))
	for _, path := range secrets {
		h.sh("test -s " + path)
	}

	h.sh(commands(t, page, "delete"))
	const search = "find /etc /var/lib /var/log /root -maxdepth 3 "
	if left := h.sh(search + "-user keyward -o -group keyward -o -name 'alice.env*'"); left != "" {
		t.Errorf("these files remain:\n%s", left)
	}
	h.sh("ls /var/backups/keyward/*.kwb") // other hosts may need them
}
