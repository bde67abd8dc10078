package target_test

import (
	"keyward/internal/command"
	"keyward/internal/command/target"
)

func init() { target.NewParser = command.NewParser }
