//go:build long

package kms

import (
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// TestManyNodes runs the tests that need no HSMs against two nodes, which get the requests in turn. Their database has a synchronous
// standby.
func TestManyNodes(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	server.Standby(t)
	for name, run := range map[string]func(*testing.T, *keywardtest.Installation){
		"KMS":             func(t *testing.T, i *keywardtest.Installation) { newSurface(t, i, "root").withoutHSMs() },
		"imported keys":   testImportedKeys,
		"a key's life":    testEventsOfAKeysLife,
		"forged requests": testForgedRequests,
	} {
		t.Run(name, func(t *testing.T) {
			nodes := keywardtest.Nodes(t, server.Database(t, ""), 2, keywardtest.Options{Args: []string{"--dev"}})
			run(t, keywardtest.Balance(t, nodes))
		})
	}
}

// awaitRefusal repeats a call until it fails. A node may use what another one has forbidden for a second. A busy machine cannot
// make that longer, because a node whose last poll is too old refuses calls.
func awaitRefusal(call func() error) error {
	for began := time.Now(); ; {
		late := time.Since(began) > time.Second // a call that began in time may succeed, however long it takes
		if err := call(); err != nil || late {
			return err
		}
	}
}
