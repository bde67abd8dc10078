//go:build long

package backupsim

import (
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest/wait"
)

// patience is the recovery point of two minutes, and more for a busy machine.
const patience = 5 * time.Minute

// proof records that the destination has restored to a model.
type proof struct {
	model      model
	files      []string // at the destination
	file       string   // the newest of them; after a full backup, the continuous ones may lack a change
	truncated  int      // files so far
	passphrase string
}

// change makes a change, and asks the doctor immediately.
func (h *host) change(change func(*host)) {
	h.t.Helper()
	change(h)
	h.judge()
}

func (h *host) changeAccess() {
	h.t.Helper()
	h.change(accessChanges[h.random.IntN(len(accessChanges))])
}

// judge applies the first rule.
func (h *host) judge() diagnosis.Check {
	h.t.Helper()
	check := h.doctor()
	green := check.State == diagnosis.StateWell

	if green != (check.Exposure != nil && check.Exposure.Saved) {
		h.t.Fatalf("the doctor contradicts itself: %+v, %+v", check, check.Exposure)
	}
	if green {
		h.prove()
	}
	return check
}

func (h *host) settle() {
	h.t.Helper()
	h.awaitSaved()
	h.prove()
}

// awaitSaved waits for the job, which gets no help from the operator.
func (h *host) awaitSaved() {
	h.t.Helper()
	wait.Success(h.t, patience, "the doctor to say that everything is saved", func() error {
		if check := h.doctor(); check.State != diagnosis.StateWell {
			return fmt.Errorf("it says: %s", check.Text)
		}
		return nil
	})
}

// prove restores the destination, and compares the result with the model.
func (h *host) prove() {
	h.t.Helper()
	if len(h.continuousFiles()) == 0 {
		h.t.Fatal("the doctor says that everything is saved, but there is no continuous backup")
	}

	files := h.files()
	p := proof{
		model:      h.model.clone(),
		files:      files,
		file:       slices.MaxFunc(files, compareWritten),
		truncated:  len(h.truncated),
		passphrase: h.passphrase,
	}
	if len(h.proofs) > 0 && reflect.DeepEqual(p, h.lastProof()) {
		return
	}

	data, _ := h.restore(h.destination, h.passphrase)
	h.compare(data, h.model)
	h.proofs = append(h.proofs, p)
	h.noteMoment()
}

func (h *host) lastProof() proof { return h.proofs[len(h.proofs)-1] }

// restore returns the new data directory, and what the command has printed.
func (h *host) restore(from, passphrase string, flags ...string) (data, said string) {
	h.t.Helper()
	data = filepath.Join(h.t.TempDir(), "data")
	args := []string{"admin", "restore", from, "--data", data, "--passphrase-file", passphrase}
	if from != h.destination { // the newest backup needs no decision
		args = append(args, "--allow-revoked-access")
	}
	r := h.run(append(args, flags...)...)

	if !h.tampered && len(flags) == 0 && strings.Contains(r.stderr, "--as-of") {
		h.t.Fatalf("routine retention causes a warning:\n%s", r.stderr)
	}
	return data, r.stderr
}

func (h *host) compare(data string, want model) {
	h.t.Helper()
	restored := h.start(data)
	defer restored.Stop()

	if found := want.differences(h.t, restored); len(found) > 0 {
		h.t.Fatalf("the restored installation differs from the model:\n%s", strings.Join(found, "\n"))
	}
}

// restoreOlder applies the second rule to the file of an earlier proof.
func (h *host) restoreOlder(p proof) {
	h.t.Helper()
	newer := slices.DeleteFunc(h.files(), func(path string) bool { return slices.Contains(p.files, path) })
	data, said := h.restore(p.file, p.passphrase)
	newer = append(newer, h.continuousFiles()[len(h.continuousFiles())-1]) // the job may have written another

	if !slices.ContainsFunc(newer, func(path string) bool { return path != p.file && strings.Contains(said, path) }) {
		h.t.Fatalf("the restore of %s mentions none of the newer files %v:\n%s", p.file, newer, said)
	}
	h.compare(data, p.model)
}
