//go:build long

package backupsim

import (
	"encoding/json"
	"time"

	"keyward/internal/backup"
	"keyward/internal/keywardtest/must"
)

// bucketDays require versioning.
var bucketDays = []day{
	{"earlier-time", func(h *host) {
		for range 3 {
			m := h.moments[h.random.IntN(len(h.moments))]
			h.compare(h.restoreMoment(m), m.model)
		}
	}},
	{"ransomware", (*host).sufferAttack},
}

// moment is a time at which a proof held.
type moment struct {
	proof
	destination string
	at          time.Time
}

// noteMoment follows a proof. The server's timestamps have whole seconds.
func (h *host) noteMoment() {
	if h.server == nil {
		return
	}

	at := time.Now().Truncate(time.Second).Add(time.Second)
	h.Await("the next second", func() bool { return time.Now().After(at) })
	h.moments = append(h.moments, moment{h.lastProof(), h.destination, at})
}

func (h *host) restoreMoment(m moment) (data string) {
	h.t.Helper()
	data, _ = h.restore(m.destination, m.passphrase, backup.AsOfArgs(m.at)...)
	return data
}

// sufferAttack replaces the backups with one that descends from them all and has a back door. The
// operator then follows docs/operations/backup-s3.md.
func (h *host) sufferAttack() {
	before := h.moments[len(h.moments)-1]
	h.stopJob()
	genuine := h.files()

	h.togglePermission()
	h.run("admin", "backup", "--to", h.destination, "--passphrase-file", h.passphrase)
	for _, file := range genuine {
		if h.random.IntN(2) == 0 {
			h.remove(file)
		} else {
			h.truncate(file)
		}
	}
	h.Kill()

	var report struct {
		LeftBehind struct {
			Hidden struct{ Lost []backup.LostFile }
		}
	}
	check := h.try("admin", "restore", "--check", "--json", h.destination, "--passphrase-file", h.passphrase)
	must.Do(h.t, json.Unmarshal([]byte(check.stdout), &report))

	reported := false
	for _, file := range report.LeftBehind.Hidden.Lost {
		reported = reported || file.Path == genuine[len(genuine)-1]
	}
	if !reported {
		h.t.Fatalf("the check does not report the last of %v:\n%s", genuine, check.stderr)
	}

	h.Installation = h.start(h.restoreMoment(before))
	h.model = before.model.clone()
	h.destination += "2"
	h.tampered = false

	h.backUp(h.destination)
	h.startJob()
}
