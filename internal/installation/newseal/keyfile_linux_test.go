package newseal_test

import (
	"os"
	"testing"

	"keyward/internal/installation/newseal"
	"keyward/internal/keywardtest/must"
)

func TestCheckKeyFile(t *testing.T) {
	const disk = "/proc/keyward" // TMPDIR and the checkout may be in memory
	memory := must.Value(os.MkdirTemp("/dev/shm", "keyward-"))(t)
	t.Cleanup(func() { must.Do(t, os.RemoveAll(memory)) })
	must.Do(t, os.WriteFile(memory+"/supplied", nil, 0o600))
	t.Setenv("TMPDIR", memory+"/tmp")

	for name, c := range map[string]struct {
		keyFile, data string
		mistake       bool
	}{
		"in memory":           {memory + "/new", disk, true},
		"for nodes":           {memory + "/new", "", true},
		"placeholder":         {disk + "/${STAGE}.key", disk, true},
		"on a disk":           {disk + "/new", disk, false},
		"supplied":            {memory + "/supplied", disk, false},
		"data in memory":      {memory + "/new", memory + "/new/data", false},
		"on its way to nodes": {memory + "/tmp/new", "", false},
	} {
		if err := newseal.CheckKeyFile(c.keyFile, c.data); (err != nil) != c.mistake {
			t.Errorf("%s: %v", name, err)
		}
	}
}
