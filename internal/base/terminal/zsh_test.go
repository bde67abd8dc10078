//go:build long

package terminal_test

import "testing"

func TestCommandInZsh(t *testing.T) { checkShell(t, "zsh") }
