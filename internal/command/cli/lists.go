package cli

import "github.com/alecthomas/kong"

// IsList reports whether a flag or argument has the tag "list". It marks a []string whose items,
// such as IDs and host names, cannot contain commas or white space.
func IsList(v *kong.Value) bool { return v.Tag.Has("list") }
