//go:build long

package clusters

import (
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"keyward/internal/hsm/clusterconfig"
	"keyward/internal/hsm/hsmtest"
)

// TestOtherUser checks that a user who cannot read the folder that a program was started with gets the machine's clusters.
func TestOtherUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("this test needs root")
	}
	closed := filepath.Join(t.TempDir(), "closed")
	if err := os.Mkdir(closed, 0o700); err != nil {
		t.Fatal(err)
	}
	const nobody = 65534
	if err := syscall.Setreuid(-1, nobody); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := syscall.Setreuid(-1, 0); err != nil {
			panic(err)
		}
	}()
	for _, home := range []string{"", closed} {
		p, err := PlacesIn(closed, func(name string) string { return map[string]string{"HOME": home}[name] })
		if err != nil || !slices.Equal(p, Places{machineFolder}) {
			t.Errorf("HOME=%s: %v, %v", home, p, err)
		}
	}
}

// TestFoldersOfRoot checks that `configure` writes to root's own folder, which may outlive a container, and configure-cli for all users.
func TestFoldersOfRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("this test needs root")
	}
	defer func(dir string) { machineFolder = dir }(machineFolder)
	machineFolder = filepath.Join(t.TempDir(), "keyward", "all")
	defer syscall.Umask(syscall.Umask(0o077))
	own := t.TempDir()
	p, err := FindPlaces(func(name string) string { return map[string]string{"HOME": homeOfRoot(), "XDG_CONFIG_HOME": own}[name] })
	if err != nil {
		t.Fatal(err)
	}
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: hsmtest.UntrustedServer(t).Certificate[0]}))
	for _, step := range []struct {
		save   func(Places, clusterconfig.Config) error
		id     string
		folder string
	}{
		{Places.SaveOwn, clusterA, p[1]},
		{Places.Save, clusterB, machineFolder},
		{Places.SaveOwn, clusterB, machineFolder}, // otherwise it would have no effect
	} {
		if err := step.save(p, clusterconfig.Config{ClusterID: step.id, TrustAnchor: ca}); err != nil {
			t.Fatal(err)
		}
		if found, err := clusterconfig.List(step.folder); err != nil || !slices.Equal(found, []string{step.id}) {
			t.Errorf("%s has %v, %v; want %s", step.folder, found, err, step.id)
		}
	}
	for _, dir := range []string{filepath.Dir(machineFolder), machineFolder} {
		if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o755 {
			t.Errorf("others cannot read %s: %v, %v", dir, info, err)
		}
	}
	if ids, _, err := p.Read(); err != nil || !slices.Equal(ids, []string{clusterA, clusterB}) {
		t.Errorf("root has the clusters %v, %v", ids, err)
	}
}
