package setup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"keyward/internal/base/durable"
	"keyward/internal/base/runas"
	"keyward/internal/systemd"
)

// With a drop-in, only the hosts that need the capability have it, and they keep it if an earlier
// package is installed.
const (
	lowPortDropIn = "setup-low-port.conf"
	lowPortText   = `# Written by keyward setup, for a port below 1024.
[Service]
CapabilityBoundingSet=CAP_NET_BIND_SERVICE
AmbientCapabilities=CAP_NET_BIND_SERVICE
`
)

// allowLowPort lets the service bind its planned port. It returns the files that it has written.
func (h *host) allowLowPort(ctx context.Context) ([]string, error) {
	if !h.planned().LacksPortCapability() {
		return nil, nil
	}

	dir := dropInDir(h.service.Unit)
	if !exists(dir) {
		if err := errors.Join(durable.Mkdir(dir), os.Chmod(dir, 0o755)); err != nil {
			return nil, err
		}
	}

	path := filepath.Join(dir, lowPortDropIn)
	if err := runas.Root.ReplaceFile(path, 0o644, strings.NewReader(lowPortText)); err != nil {
		return nil, err
	}
	_, err := systemd.Systemctl(ctx, "daemon-reload")
	return []string{path}, err
}

func dropInDir(unit *systemd.Unit) string { return "/etc/systemd/system/" + unit.Name + ".d" }
