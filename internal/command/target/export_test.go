package target

import (
	"github.com/alecthomas/kong"

	"keyward/internal/command/cli"
)

// NewParser gives this package's tests the commands, which import the package.
var NewParser func(cli.Env) *kong.Kong
