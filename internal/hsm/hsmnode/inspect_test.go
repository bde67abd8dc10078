package hsmnode

import (
	"bytes"
	"encoding/json"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/hashicorp/raft-wal/metadb"

	"keyward/internal/hsm/hsmproto"
)

// inspectWith runs a process with an inspection, and returns its last message.
func inspectWith(t *testing.T, c hsmproto.BootConfig) (hello hsmproto.BootHello) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	config, err := json.Marshal(c)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), self)
	cmd.Env, cmd.Stdin = append(os.Environ(), reexec+"=1"), bytes.NewReader(append(config, '\n'))
	out, status := cmd.Output()
	for line := range bytes.Lines(out) {
		if err := json.Unmarshal(line, &hello); err != nil {
			t.Fatal(err)
		}
	}
	if (status == nil) != hello.Ready || hello.Ready != (hello.Inspected != nil) {
		t.Fatalf("the process ended with %v after %+v", status, hello)
	}
	return hello
}

// inspection returns the configuration with which a supervisor that does not know the incarnation inspects an HSM's directory.
func (p *process) inspection(backup bool) hsmproto.BootConfig {
	c := p.config
	return hsmproto.BootConfig{
		Dir: c.Dir, PlatformSecret: c.PlatformSecret, HsmType: c.HsmType, Mode: c.Mode, ProviderShare: c.ProviderShare, ManufacturerShares: c.ManufacturerShares,
		Inspect: &hsmproto.Inspection{Scratch: filepath.Join(p.fleet.t.TempDir(), "copy"), Backup: backup},
	}
}

// filesOf returns the contents of all files below dir.
func filesOf(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := make(map[string]string)
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		files[path] = string(data)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestInspection(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 2, "cu")
	c := f.hsms[0].client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	id := []byte("key")
	c.generate("label", id, 0)
	sealed, err := c.encrypt(id, "text")
	if err != nil {
		t.Fatal(err)
	}
	p, outsider := f.hsms[1], f.add(hsmproto.CreateJoin)
	running := p.manifest()
	for _, p := range f.hsms {
		p.kill()
	}

	before, config := filesOf(t, p.config.Dir), p.inspection(true)
	hello := inspectWith(t, config)
	found := hello.Inspected
	if found == nil || found.IncarnationID != p.config.IncarnationID || found.ClusterID != f.cluster || found.Manifest.Digest != running.Digest ||
		!reflect.DeepEqual(found.Manifest.Keys, running.Keys) || found.Manifest.Progress.Before(running.Progress) {
		t.Fatalf("the HSM had %+v, and its directory has %+v: %s", running, found, hello.Error)
	}
	if _, err := os.Stat(config.Inspect.Scratch); err == nil || !reflect.DeepEqual(before, filesOf(t, p.config.Dir)) {
		t.Error("the inspection changed the directory, or left its copy behind")
	}
	config.Backup = f.write(found.Backup)
	if got := inspectWith(t, config).Inspected; got == nil || got.Manifest.Digest != running.Digest {
		t.Errorf("the backup has %+v", got)
	}
	r := f.from(config.Backup)
	first := r.add(hsmproto.CreateRestore)
	r.setMembers(first)
	first.serves()
	if text, err := first.client().login("cu", hsmproto.RoleCryptoUser, userPassword).decrypt(id, sealed); err != nil || text != "text" {
		t.Errorf("after a restore: %q, %v", text, err)
	}

	if got := inspectWith(t, outsider.inspection(false)).Inspected; got == nil || got.HsmID != outsider.config.HsmID || !reflect.DeepEqual(got.Manifest, hsmproto.Manifest{}) {
		t.Errorf("an HSM that never joined has %+v", got)
	}
	p.zeroLog()
	before = filesOf(t, p.config.Dir)
	if got := inspectWith(t, p.inspection(false)).Inspected; got != nil && !got.Manifest.Progress.Before(running.Progress) {
		t.Errorf("half a log has %+v", got)
	}
	if !reflect.DeepEqual(before, filesOf(t, p.config.Dir)) {
		t.Error("the inspection cut a damaged log")
	}
	p = f.hsms[0]
	// A directory that cannot be read must not look empty.
	for _, file := range []string{filepath.Join(logFolder(raftDirOf(0)), metadb.FileName), deviceFile} {
		if err := os.Remove(filepath.Join(p.config.Dir, file)); err != nil {
			t.Fatal(err)
		}
		if got := inspectWith(t, p.inspection(false)).Inspected; got != nil {
			t.Errorf("without %s: %+v", file, got)
		}
	}
}
