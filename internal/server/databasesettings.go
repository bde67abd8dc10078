package server

import (
	"context"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/storage/postgres"
)

// settingsInterval is the time between two checks of the database's settings.
const settingsInterval = 5 * time.Second

// databaseSettings reports settings of the database's server that endanger data or calls.
type databaseSettings struct {
	*core
	setMetric func(setting string, unsafe bool)
	warned    map[string]bool // by setting
}

// checkSettings checks the settings now, and from then on regularly. SQLite has none.
func (i *core) checkSettings(ctx context.Context) error {
	if i.data.Advice == nil {
		return nil
	}
	s := databaseSettings{i, i.metrics.AddDatabaseSettings(), make(map[string]bool)}
	s.check(ctx)
	i.background(s.run)
	return nil
}

func (s databaseSettings) run(ctx context.Context) {
	for delay.Sleep(ctx, settingsInterval) {
		s.check(ctx)
	}
}

// check reports nothing if the database does not answer in time. The start goes on, and other parts report it.
func (s databaseSettings) check(ctx context.Context) {
	all, _ := s.data.Advice(ctx)
	for _, a := range all {
		s.report(a)
	}
}

// report logs the beginning and the end of a warning.
func (s databaseSettings) report(a postgres.Advice) {
	unsafe := a.Warning != ""
	switch {
	case unsafe && !s.warned[a.Setting]:
		s.common.Log.Warn(a.Warning)
	case !unsafe && s.warned[a.Setting]:
		s.common.Log.Info("the database's setting " + a.Setting + " is safe again")
	}
	s.warned[a.Setting] = unsafe
	s.setMetric(a.Setting, unsafe)
}
