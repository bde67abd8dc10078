//go:build long

package faults

import (
	"context"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/keywardtest"
)

// spoil is a way to damage files.
type spoil string

// Ways to damage files.
const (
	flipBit   spoil = "flip a bit of"
	loseFile  spoil = "lose"
	zeroHalf  spoil = "zero the second half of"
	olderCopy spoil = "put back an older copy of"
)

var spoils = []spoil{flipBit, loseFile, zeroHalf, olderCopy}

// damagedTime is how long the run waits for a damaged installation to recover. It need not recover, but it must report a problem.
const damagedTime = 20 * time.Second

// injury describes damage to one file, or to the corresponding files of all HSMs.
type injury struct {
	how   spoil
	file  int     // chooses a file
	where float64 // relative position in the file, from 0 to 1
	every bool    // damage the file of every HSM
}

func (s *schedule) injury() *injury {
	return &injury{
		how: spoils[s.random.IntN(len(spoils))], file: s.random.IntN(math.MaxInt32), where: s.random.Float64(),
		every: s.random.IntN(2) == 0,
	}
}

// damage kills all processes, damages files and restarts. The installation must either report the problem or still have
// everything that was acknowledged. Afterwards damage restores the undamaged folder.
func (r *run) damage(ctx context.Context, d *injury) {
	r.recoverAndCheck(ctx, false)
	if r.broken() {
		return
	}
	r.load.Lock()
	defer r.load.Unlock()
	r.installation.Kill()
	r.copyFolder(r.installation.Data, r.path("copy"))
	keywardtest.EditsRecords(r.t)
	r.spoil(d)
	r.installation.Launch()
	if err := r.installation.Ready(); err != nil {
		r.history.add(faultSubject, "damaged: %v", err)
	} else {
		r.newClients()
		if problem := r.settle(ctx, damagedTime); problem != "" {
			r.history.add(faultSubject, "damaged: %s", problem)
		} else {
			r.history.add(faultSubject, "all is well in spite of the damage")
			r.check(ctx, true)
		}
	}
	if r.broken() {
		return
	}
	r.installation.Kill()
	r.copyFolder(r.path("copy"), r.installation.Data)
	r.copyFolder(r.path("copy"), r.path("older"))
	r.up(nil)
}

func (r *run) path(name string) string { return filepath.Join(r.folder, name) }

// copyFolder replaces the folder to with a copy of from.
func (r *run) copyFolder(from, to string) {
	if err := os.RemoveAll(to); err != nil {
		r.t.Fatal(err)
	}
	if out, err := exec.Command("cp", "-a", from, to).CombinedOutput(); err != nil {
		r.t.Fatalf("copying %s: %v: %s", from, err, out)
	}
}

// spoil damages the installation's files.
func (r *run) spoil(d *injury) {
	choice := r.parts()
	if d.how != olderCopy {
		choice = r.files()
	}
	paths := []string{choice[d.file%len(choice)]}
	if d.every {
		paths = sameOfEveryHSM(choice, paths[0])
	}
	for _, path := range paths {
		r.history.add(faultSubject, "%s %s", d.how, path)
		if err := r.spoilFile(d, path); err != nil {
			r.t.Fatal(err)
		}
	}
}

const database = "keyward.db"

// parts lists the files and folders that can be replaced with an older copy, each of which is consistent by itself.
func (r *run) parts() []string {
	parts := []string{database, "events", "hsms"}
	for _, h := range r.lastKnown() {
		parts = append(parts, "hsms/"+aws.ToString(h.HsmId))
	}
	return parts
}

// files lists the files that can be damaged.
func (r *run) files() (files []string) {
	root := r.installation.Data
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		name := strings.TrimPrefix(path, root+"/")
		if err == nil && info.Mode().IsRegular() && info.Size() > 0 && !harmless(name) {
			files = append(files, name)
		}
		return err
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return files
}

// harmless reports whether the run cannot notice that a file is damaged: copies for the operator, logs, and the delivered
// audit trail.
func harmless(name string) bool {
	top, _, _ := strings.Cut(name, "/")
	return slices.Contains([]string{"env", "ExampleKeyStore", "cloudhsm-cli", "trail", "known-seals", "reserve"}, top) || strings.HasSuffix(name, ".log")
}

// sameOfEveryHSM returns the files with the same name of all HSMs, or only file if it does not belong to an HSM.
func sameOfEveryHSM(files []string, file string) []string {
	rest := func(name string) string {
		parts := strings.SplitN(name, "/", 3)
		if len(parts) < 3 || parts[0] != "hsms" {
			return ""
		}
		return parts[2]
	}
	if rest(file) == "" {
		return []string{file}
	}
	return slices.DeleteFunc(slices.Clone(files), func(other string) bool { return rest(other) != rest(file) })
}

func (r *run) spoilFile(d *injury, name string) error {
	path := filepath.Join(r.installation.Data, name)
	switch d.how {
	case loseFile:
		return os.Remove(path)
	case olderCopy:
		r.restore(name)
		if name == database { // together with its write-ahead log
			r.restore(name + "-wal")
			r.restore(name + "-shm")
		}
		return nil
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if d.how == flipBit {
		content[int(d.where*float64(len(content)))] ^= 1 << (d.file % 8)
	} else {
		clear(content[len(content)/2:])
	}
	return os.WriteFile(path, content, 0o600)
}

// restore replaces a part with its copy from the last damage or, before that, from the first start.
func (r *run) restore(name string) {
	from, to := filepath.Join(r.path("older"), name), filepath.Join(r.installation.Data, name)
	if _, err := os.Stat(from); err == nil {
		r.copyFolder(from, to)
	} else if err := os.RemoveAll(to); err != nil {
		r.t.Fatal(err)
	}
}
