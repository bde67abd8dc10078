package installation

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"

	"keyward/internal/hsm/clusterconfig"
	"keyward/internal/keywardtest/must"
)

func TestOwnData(t *testing.T) {
	root, owner := t.TempDir(), cmp.Or(os.Geteuid(), 12345)
	check := func(what, self string, user int, want string) {
		t.Helper()
		if got := ownData(root, self, user); got != want {
			t.Errorf("%s: %q instead of %q", what, got, want)
		}
	}
	packaged, service := root+"/usr/bin/keyward", root+"/var/lib/keyward"
	must.Do(t, os.MkdirAll(clusterconfig.DirIn(filepath.Join(root, "usr/bin", DefaultData)), 0o700))
	check("a package without an installation", packaged, owner, "")
	must.Do(t, os.MkdirAll(clusterconfig.DirIn(service), 0o700))
	must.Do(t, os.Lchown(service, owner, -1))
	check("a package, whose service has its own user", packaged, owner+1, service)

	self, data := filepath.Join(root, "keyward"), filepath.Join(root, DefaultData)
	check("an archive without an installation", self, owner, "")
	must.Do(t, os.MkdirAll(clusterconfig.DirIn(data), 0o700))
	must.Do(t, os.Lchown(data, owner, -1))
	check("the user's data", self, owner, data)
	check("a stranger's data", self, owner+1, "")
	must.Do(t, os.WriteFile(self, nil, 0o600))
	must.Do(t, os.Lchown(self, owner, -1))
	check("the data of the program's owner", self, owner+1, data)
}
