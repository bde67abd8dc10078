// Package shell prepares the Bash scripts of tests, so that a failed check fails the script.
//
// Scripts assert a failure with the function fails, because bash -e ignores the status of
// "! COMMAND":
//
//	fails [STATUS] COMMAND...
//
// It exits the shell with status 1 unless the command exits with STATUS. Without STATUS, it accepts
// any failure except those that suggest a broken check: 2 (a usage error, a Go panic, or a file
// that grep cannot read), 124 (timeout), 125 to 127 (the command did not run), and signals.
//
// Variable assignments go before fails, and redirections after the command. In a pipeline, fails
// applies to one command: "fails a | grep b" requires that a fails and prints b.
package shell

import (
	_ "embed"
	"strings"
)

// Functions defines fails. It is for shells that must keep their default options.
//
//go:embed functions.sh
var Functions string

// Prelude defines fails, and makes Bash exit when a command fails, even inside a pipeline or a
// command substitution. It occupies no line of its own, so Bash reports the script's line numbers.
var Prelude = "set -euo pipefail; shopt -s inherit_errexit; eval $'" + escape(Functions) + "'; "

var escape = strings.NewReplacer(`\`, `\\`, `'`, `\'`, "\n", `\n`).Replace
