package cli

import (
	"github.com/alecthomas/kong"

	"keyward/internal/base/usertext"
)

// IsList reports whether a flag or argument has the tag "list". It marks a []string whose items,
// such as IDs and host names, cannot contain commas or white space.
func IsList(v *kong.Value) bool { return v.Tag.Has("list") }

// splitLists keeps a value that has no items, because omitting a list often selects everything.
func splitLists(values []string) (items []string) {
	for _, value := range values {
		if list := usertext.List(value); len(list) > 0 {
			items = append(items, list...)
		} else {
			items = append(items, value)
		}
	}
	return items
}
