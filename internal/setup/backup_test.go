package setup

import (
	"errors"
	"testing"
)

func TestRequiresNewBackup(t *testing.T) {
	for _, test := range []struct {
		name                    string
		repeated, running, want bool
		exposed                 string
	}{
		{name: "first run", want: true},
		{name: "repeated run", repeated: true},
		{name: "a seal to retire", repeated: true, exposed: "seal.key", want: true},
		{name: "a job that began earlier", repeated: true, running: true, want: true},
	} {
		h := newHost()
		h.repeated = test.repeated
		h.seal.exposed = test.exposed
		h.service.Backup.Running = test.running

		if got := h.requiresNewBackup(); got != test.want {
			t.Errorf("%s: got %t, want %t", test.name, got, test.want)
		}
	}
}

func TestJudgeBackup(t *testing.T) {
	broken := []string{"a key is corrupted"}
	failed := errors.New("the job failed")
	restore := Options{Restore: "/var/backups/keyward"}
	change := Options{ChangePassphrase: true}

	for _, test := range []struct {
		name     string
		options  Options
		exposed  string
		found    []string
		failed   error
		succeeds bool
	}{
		{name: "no problem", succeeds: true},
		{name: "failed job", failed: failed},
		{name: "broken key", found: broken},
		{name: "restored broken key", options: restore, found: broken, failed: failed, succeeds: true},
		{name: "the same with a seal to retire", options: restore, exposed: "seal.key", found: broken},
		{name: "passphrase change", options: change, found: broken, succeeds: true},
	} {
		h := &host{Options: test.options, seal: sealPlan{exposed: test.exposed}}

		result, err := h.judgeBackup("backup.kwb", "the seal", test.found, test.failed)
		if (err == nil) != test.succeeds {
			t.Errorf("%s: got %q, %v; want success=%t", test.name, result, err, test.succeeds)
		}
	}
}
