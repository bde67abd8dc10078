//go:build long

package backupsim

import (
	"slices"
	"strings"
	"time"

	"keyward/internal/backup"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
)

// day is something that happens to a host whose backups are up to date.
type day struct {
	name   string
	happen func(*host)
}

var days = []day{
	{"changes", (*host).changeEverything},
	{"new-keys", func(h *host) {
		h.change((*host).createKey)
		h.change((*host).rotateKey)
	}},
	{"nightly", func(h *host) {
		h.changeAccess()
		h.backUp(h.destination)
		h.judge()
	}},
	{"lost-files", (*host).loseFiles},
	{"truncated-file", (*host).truncateNewest},
	{"broken-destination", (*host).breakDestination},
	{"stopped-job", (*host).forgetJob},
	{"corrupted-nightly", (*host).corruptNightly},
	{"accident", (*host).undoAccident},
	{"older-file", func(h *host) {
		before := h.lastProof()
		h.change((*host).createAlias)
		h.settle()
		h.restoreOlder(before)
	}},
	{"rehearsal", (*host).rehearse},
	{"new-passphrase", (*host).changePassphrase},
	{"lost-host", (*host).replaceHost},
	{"deleted-key", (*host).deleteAndReturn},
	{"stranded-keys", (*host).strandAndReturn},
}

func (h *host) changeEverything() {
	for _, n := range h.random.Perm(len(accessChanges)) {
		h.change(accessChanges[n])
	}
}

func (h *host) loseFiles() {
	for _, path := range h.files() {
		h.remove(path)
	}
	h.judge()
}

func (h *host) truncateNewest() {
	files := h.continuousFiles()
	h.truncate(files[len(files)-1])
	h.judge()
}

func (h *host) breakDestination() {
	reconnect := h.disconnect()
	h.judge()

	h.fallBehind()
	reconnect()
}

func (h *host) forgetJob() {
	h.stopJob()
	h.fallBehind()
	h.startJob()
}

// fallBehind makes a change that the job cannot save. A backup elsewhere must not hide that.
func (h *host) fallBehind() {
	h.createAlias()
	if check := h.judge(); check.State == diagnosis.StateAtRisk {
		h.t.Fatalf("the doctor's status changes a moment after a change: %s", check.Text)
	}

	h.Await("the server to date the change", func() bool {
		i := must.Get(installation.Open(h.t.Context(), installation.Config{Data: h.Data},
			installation.Options{Mode: installation.Read}))
		defer func() { must.Do(h.t, i.Close()) }()
		return !must.Get(i.Exposure(h.t.Context())).ChangedSince.IsZero()
	})
	h.run("clock", "advance", diagnosis.MaxExposureAge.String())
	h.backUp(h.t.TempDir())

	if check := h.judge(); check.State != diagnosis.StateAtRisk {
		h.t.Fatalf("the job is 15 minutes behind, but the doctor says: %s", check.Text)
	}
}

// corruptNightly truncates the file from which a restore would take the audit events.
func (h *host) corruptNightly() {
	nightly := h.backUp(h.destination)
	h.change((*host).createAlias)
	h.settle()

	check := []string{"admin", "restore", "--check", h.destination, "--passphrase-file", h.passphrase}
	h.run(check...)
	h.truncate(nightly)

	if r := h.try(check...); r.status != 1 || !strings.Contains(r.stderr, nightly) {
		h.t.Fatalf("with a truncated %s, the check exits with status %d:\n%s", nightly, r.status, r.stderr)
	}
	data, said := h.restore(h.destination, h.passphrase)
	if !strings.Contains(said, nightly) {
		h.t.Fatalf("the restore does not mention the truncated %s:\n%s", nightly, said)
	}
	h.compare(data, h.model)

	h.backUp(h.destination)
	h.remove(nightly)
}

// undoAccident goes back to before more changes than the newest files cover.
func (h *host) undoAccident() {
	before := h.continuousFiles()

	for range 5 {
		h.toggleKeyState()
		h.createAlias()
		h.awaitSaved()
	}

	left := slices.DeleteFunc(before, func(path string) bool { return !slices.Contains(h.continuousFiles(), path) })
	series := func(path string) string { return strings.Split(path[len(h.destination):], "-")[1] }
	current := series(h.continuousFiles()[len(h.continuousFiles())-1])
	if !slices.ContainsFunc(left, func(path string) bool { return series(path) == current }) {
		h.t.Fatalf("no continuous backup from before the accident is left: %v", h.continuousFiles())
	}

	for _, p := range slices.Backward(h.proofs) {
		if slices.Contains(left, p.file) && !slices.Contains(h.truncated, p.file) {
			h.restoreOlder(p)
			return
		}
	}
}

// rehearse restores on another host, and later asks whether that host is still up to date, as a
// repeated `keyward setup --restore` does.
func (h *host) rehearse() {
	data, _ := h.restore(h.destination, h.passphrase)
	h.change((*host).createKey)
	h.settle()

	from := backup.Restoration{
		Storage:    h.storage,
		Place:      h.destination,
		Passphrase: must.Get(backup.ReadPassphrase(h.passphrase)),
		Progress:   func(string, time.Duration) {},
	}
	lacking := must.Get(backup.FindLacking(h.t.Context(), from, installation.Config{Data: data}))
	if len(lacking.Newer) != 1 || lacking.Newer[0].Keys != len(h.model.keys) {
		h.t.Fatalf("the rehearsal's host lacks a key, but is said to lack %+v", lacking)
	}

	if r := h.try("admin", "restore", h.destination, "--data", data, "--passphrase-file", h.passphrase); r.status == 0 {
		h.t.Fatalf("a restore over the rehearsal's data succeeds:\n%s", r.stderr)
	}
}

// changePassphrase follows docs/operations/seals.md.
func (h *host) changePassphrase() {
	h.passphrase = h.newPassphrase()
	h.run("admin", "seal", "add", "--new-seal-passphrase-file", h.passphrase)
	h.judge()

	h.stopJob()
	h.startJob()
	h.run("admin", "rotate-root-key")
	h.backUp(h.destination)
}

// replaceHost loses the host, and continues with a restore that backs up to the same destination.
func (h *host) replaceHost() {
	h.changeAccess()
	h.settle()

	data, _ := h.restore(h.destination, h.passphrase)
	h.stopJob()
	h.Kill()

	h.Installation = h.start(data)
	h.judge()
	h.startJob()
}
