package completion

import (
	"cmp"
	"errors"
	"strings"

	"github.com/alecthomas/kong"
)

// IncompleteGroup returns the group of commands if a parser's error is only that the command line
// lacks a subcommand. Otherwise it returns nil.
func IncompleteGroup(err error) *kong.Node {
	failed, ok := errors.AsType[*kong.ParseError](err)
	if !ok || failed.Context == nil || failed.Context.Error != nil {
		return nil
	}

	group := cmp.Or(failed.Context.Selected(), failed.Context.Model.Node)
	if len(group.Children) == 0 || !strings.HasPrefix(err.Error(), "expected ") { // kong has no type for it
		return nil
	}
	return group
}
