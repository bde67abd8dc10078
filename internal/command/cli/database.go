package cli

import (
	"errors"

	"github.com/alecthomas/kong"
)

// DatabaseEnvFlag stands beside every flag --database. For the commands of admin, KEYWARD_DATABASE alone selects nothing, because "up" reads it
// too, and its installation needs the data directory.
type DatabaseEnvFlag struct {
	DatabaseFromEnv bool `help:"Read --database from KEYWARD_DATABASE, so that the password does not appear in the process list." setting:"unsaved"`
}

// databaseToRead returns the flag --database if --database-from-env is set, and otherwise nil.
func databaseToRead(parsed *kong.Context) *kong.Flag {
	if fromEnv := FlagNamed(parsed.Flags(), "database-from-env"); fromEnv == nil || !fromEnv.Target.Bool() {
		return nil
	}
	return FlagNamed(parsed.Flags(), "database")
}

// CheckDatabaseFlags rejects a command line with both --database and --database-from-env.
func CheckDatabaseFlags(parsed *kong.Context) error {
	if url := databaseToRead(parsed); url != nil && IsTyped(parsed, url) {
		return errors.New("--database-from-env replaces --database: specify only one of them")
	}
	return nil
}

// ReadDatabaseVariable carries out --database-from-env.
func ReadDatabaseVariable(parsed *kong.Context, env Env) error {
	flag := databaseToRead(parsed)
	if flag == nil {
		return nil
	}
	url := env.Getenv("KEYWARD_DATABASE")
	if url == "" {
		return Hinted(errors.New("--database-from-env needs KEYWARD_DATABASE, which is not set"), "export KEYWARD_DATABASE=postgres://…")
	}
	flag.Target.SetString(url)
	return nil
}
