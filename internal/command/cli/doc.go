// Package cli is the base of all commands: their environment, errors and hints, JSON, progress and common flags.
package cli
