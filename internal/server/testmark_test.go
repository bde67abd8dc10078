package server

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"keyward/internal/base/fault"
	"keyward/internal/installation"
	"keyward/internal/installation/testmark"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlstore"
)

// startOnce runs an installation until it is ready.
func startOnce(t *testing.T, c Config, dev bool) error {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	c.Dev = dev
	c.SkipHardening = true
	return Run(ctx, c, func(Endpoint) { stop() })
}

func created(t *testing.T, dev bool) Config {
	c := testConfig(t)
	must.Do(t, startOnce(t, c, dev))
	return c
}

func wantError(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

func storageOf(c Config) installation.Config {
	return installation.Config{Data: c.Data, Log: c.Log, Progress: c.Progress}
}

// withData opens the database and the root key, and runs no service.
func withData(t *testing.T, c Config, use func(*installation.Installation)) {
	i := must.Get(installation.Open(t.Context(), storageOf(c), installation.Options{Mode: installation.Start}))
	use(i)
	must.Do(t, i.Close())
}

func editDatabase(t *testing.T, c Config, statements string) {
	db := must.Get(sql.Open("sqlite", sqlite.URI(c.path(installation.SQLiteFile), "")))
	_, err := db.ExecContext(t.Context(), statements)
	must.Do(t, errors.Join(err, db.Close()))
}

func TestFirstStartupDecidesTheKind(t *testing.T) {
	forTests := created(t, true)
	must.Do(t, startOnce(t, forTests, false))
	must.Do(t, startOnce(t, forTests, true))

	production := created(t, false)
	wantError(t, startOnce(t, production, true), testmark.ErrReal)

	production.Dev = true
	wantError(t, production.Check(t.Context()), testmark.ErrReal)

	must.Do(t, testmark.Set(t.Context(), storageOf(production)))
	must.Do(t, production.Check(t.Context()))
	must.Do(t, startOnce(t, production, true))
}

// Opening the installation would migrate it, so the rejection must come before the seal is needed.
func TestRealInstallationIsNotOpenedForTests(t *testing.T) {
	c := created(t, false)
	must.Do(t, os.Remove(c.path(installation.SealKeyFile)))
	wantError(t, startOnce(t, c, true), testmark.ErrReal)
}

func TestInterruptedFirstStartupKeepsItsKind(t *testing.T) {
	for _, dev := range []bool{true, false} {
		for _, settled := range []bool{true, false} {
			c := testConfig(t)
			withData(t, c, func(i *installation.Installation) {
				if settled {
					must.Get(testmark.Features{Dev: dev}.Settle(t.Context(), i))
					must.Do(t, i.ClaimFirstAccount(t.Context()))
				}
			})

			must.Do(t, startOnce(t, c, dev))
			if err := startOnce(t, c, true); (err == nil) != dev {
				t.Errorf("dev %t, settled %t: a later startup with --dev: %v", dev, settled, err)
			}
		}
	}
}

// A node with --dev may find the database unused just before another node creates the account.
func TestConcurrentFirstStartupIsNotMarked(t *testing.T) {
	withData(t, testConfig(t), func(i *installation.Installation) {
		must.Do(t, i.ClaimFirstAccount(t.Context()))
		must.Do(t, i.DB.MarkIfUnused(t.Context(), []byte("mark")))

		_, err := i.DB.Setting(t.Context(), sqlstore.TestMarkSetting)
		wantError(t, err, fault.ErrNotFound)
	})
}

func TestSeededSecretsNeedATestInstallation(t *testing.T) {
	seeded := func(c Config, content string) Config {
		c.Seed = filepath.Join(t.TempDir(), "seed.yaml")
		must.Do(t, os.WriteFile(c.Seed, []byte(content), 0o600))
		return c
	}
	production := created(t, false)
	must.Do(t, startOnce(t, seeded(production, "keys: [{aliases: [alias/a]}]"), false))

	const material = "5cdaead27fe7da2de47945d73cd6d79e36494e73802f3cd3869f1d2cb0b5d7a9"
	for _, content := range []string{
		"users: [{name: a, accessKey: {id: AKIAEXAMPLEAPP000001, secret: everybody-knows-this}}]",
		"keys: [{aliases: [alias/b], material: " + material + "}]",
		"Keys: [{Metadata: {KeyId: 1234abcd-12ab-34cd-56ef-1234567890ab}, BackingKeys: [" + material + "]}]",
	} {
		wantError(t, startOnce(t, seeded(production, content), false), testmark.ErrReal)

		fresh := seeded(testConfig(t), content)
		wantError(t, startOnce(t, fresh, false), testmark.ErrNeedsDev)
		must.Do(t, startOnce(t, fresh, true))
	}
}

func TestDatabaseWriterCannotMark(t *testing.T) {
	// The row gets a valid integrity tag, as when an older installation enables that protection.
	t.Run("another mark", func(t *testing.T) {
		var mark []byte
		withData(t, created(t, true), func(i *installation.Installation) {
			mark = must.Get(i.DB.Setting(t.Context(), sqlstore.TestMarkSetting))
		})

		c := created(t, false)
		withData(t, c, func(i *installation.Installation) {
			must.Do(t, i.DB.PutSetting(t.Context(), sqlstore.TestMarkSetting, mark))
		})
		wantError(t, startOnce(t, c, true), testmark.ErrReal)
	})

	t.Run("emptied database", func(t *testing.T) {
		c := created(t, false)
		editDatabase(t, c, `DELETE FROM account; DELETE FROM setting WHERE name = 'first account'`)
		wantError(t, startOnce(t, c, true), testmark.ErrReal)
	})
}

func TestCorruptedMarkOnlyPreventsDev(t *testing.T) {
	c := created(t, true)
	editDatabase(t, c, `UPDATE setting SET value = x'00' WHERE name = 'test installation'`)

	wantError(t, startOnce(t, c, true), fault.ErrNoProof)
	must.Do(t, startOnce(t, c, false))

	must.Do(t, testmark.Set(t.Context(), storageOf(c)))
	must.Do(t, startOnce(t, c, true))
}
