package installation

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"sync"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/terminal"
)

// sealWatch logs the changes of seals that an older copy of root.key, or of the nodes' database, has undone.
type sealWatch struct {
	data *Installation
	dir  Dir // for KnownSealsFile; empty on a node without HSMs
	log  *slog.Logger

	mu     sync.Mutex // guards the following fields
	known  KnownSeals
	looked bool
}

// watchSeals looks at the seals for the first time. An older copy of all data leaves no trace, so it also logs the seals if there are several.
func (i *Installation) watchSeals(ctx context.Context, dir Dir) (*sealWatch, error) {
	w := &sealWatch{data: i, dir: dir, log: i.config.Log}
	seals, err := i.CurrentSeals(ctx)
	if err != nil {
		return nil, err
	}
	if all := seals.List(); len(all) > 1 {
		w.log.Info("the root key has several seals", "seals", fmt.Sprint(all))
	}
	if dir != "" {
		if err := w.known.Read(dir); err != nil {
			w.log.Warn("seals that were removed before this start would return unnoticed", "error", err)
		}
	}
	w.look(ctx)
	return w, nil
}

// look reports each state of the seals once.
func (w *sealWatch) look(ctx context.Context) {
	w.mu.Lock()
	defer w.mu.Unlock()
	seals, err := w.data.CurrentSeals(ctx) // under the lock, because an outdated list would look like an older copy
	if err != nil || w.looked && w.known.Are(seals) {
		return // RootKeeper.Run logs the error
	}
	changed := !w.known.Are(seals)
	w.looked = true
	w.report(seals)
	if w.dir == "" || !changed {
		return
	}
	if err := w.known.Write(w.dir); err != nil {
		w.log.Warn("seals that are removed would return unnoticed", "error", err)
	}
}

func (w *sealWatch) report(seals *rootkey.Seals) {
	revived, lost := w.known.Update(seals)
	for _, id := range revived {
		repair := w.removal(id)
		if id == seals.Key().Opener() {
			repair = "add another seal with keyward admin seal add if there is none, and restart with it; then: " + repair
		}
		w.log.Warn("a seal that was removed unlocks the root key again, because an older copy of the data was put back", "seal", id, "toRemove", repair)
	}
	for _, id := range lost {
		w.log.Warn("a seal no longer unlocks the root key, because an older copy of the data was put back: add it again with keyward admin seal add", "seal", id)
	}
}

// removal returns the command that removes a seal.
func (w *sealWatch) removal(id int) string {
	place := []string{"--database", "URL"} // which may contain a password
	if w.data.Node == nil {
		place = []string{"--data", string(w.data.Dir)}
	}
	return terminal.Command("keyward", "admin", "seal", "remove", strconv.Itoa(id), place[0], place[1]) + " # with the flag of a seal that stays"
}
