package target_test

import (
	"github.com/alecthomas/kong"

	"keyward/internal/command"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
)

func init() { target.NewParser = func(env cli.Env) *kong.Kong { return command.NewParser(env) } }
