package cli

import (
	"runtime/debug"

	"keyward/internal/base/version"
)

// builtAs and builtFrom are the version and the commit of a program that tools/release has linked.
var builtAs, builtFrom string

// Version returns the version and, if the build recorded it, the commit.
func Version() string { return "keyward " + VersionNumber() + commit() }

// VersionNumber returns Release only for the unchanged commit with the release's tag. Other builds have the suffix "-dev".
func VersionNumber() string {
	if builtAs != "" {
		return builtAs
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version == "v"+version.Release { // Go reads the tag, and marks changes
		return version.Release
	}
	return version.Release + "-dev"
}

// commit returns " (commit …)", or nothing for a build without version control.
func commit() string {
	if builtFrom != "" {
		return " (commit " + builtFrom + ")"
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	settings := make(map[string]string)
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	switch revision := settings["vcs.revision"]; {
	case revision == "":
		return ""
	case settings["vcs.modified"] == "true":
		return " (commit " + revision + ", modified)"
	default:
		return " (commit " + revision + ")"
	}
}
