package flagvalue

import (
	"errors"
	"reflect"
	"strings"

	"github.com/alecthomas/kong"

	"keyward/internal/base/usertext"
)

// ErrEmpty is the error for an empty value. Commands treat it like an omitted flag otherwise, so
// an unset shell variable would select the default installation, or all keys.
var ErrEmpty = errors.New("the value is empty: specify a value, and check for an unset variable")

// AllowsEmpty reports whether a flag or argument has the tag "allowempty", which marks those for
// which an empty value has a meaning.
func AllowsEmpty(v *kong.Value) bool { return v.Tag.Has("allowempty") }

// CheckEmpty returns ErrEmpty if text is blank, unless the flag or argument allows that.
func CheckEmpty(v *kong.Value, text string) error {
	switch {
	case AllowsEmpty(v):
		return nil
	case v.Tag.PlaceHolder == "PASSWORD": // may consist of spaces
	case v.Tag.Has("list"), v.IsCumulative() && v.Tag.Sep == ',':
		text = strings.Join(usertext.List(usertext.Plain(text)), "")
	default:
		text = strings.TrimSpace(usertext.Plain(text))
	}

	if text == "" {
		return ErrEmpty
	}
	return nil
}

// RejectEmpty applies CheckEmpty to each value on the command line, including each repetition of a
// flag. It does not apply to environment variables.
func RejectEmpty() kong.Option {
	return kong.PostBuild(func(parser *kong.Kong) error {
		return kong.Visit(parser.Model, func(node kong.Visitable, next kong.Next) error {
			if v, ok := node.(*kong.Value); ok && !v.IsBool() {
				v.Mapper = nonEmptyMapper{v.Mapper}
			}
			return next(nil)
		})
	})
}

// nonEmptyMapper checks the text before it is decoded, because slices and maps keep no trace of an
// empty value.
type nonEmptyMapper struct{ next kong.Mapper }

// Decode implements kong.Mapper.
func (m nonEmptyMapper) Decode(c *kong.DecodeContext, target reflect.Value) error {
	// The parser decodes defaults and variables in place, and the command line into a copy.
	if target.Addr().Equal(c.Value.Target.Addr()) {
		return m.next.Decode(c, target)
	}

	takesSeveral := c.Value.Flag == nil && c.Value.IsCumulative()
	for i, token := range c.Scan.PeekAll() {
		if !token.IsValue() || i > 0 && !takesSeveral {
			break
		}
		if err := CheckEmpty(c.Value, token.String()); err != nil {
			return err
		}
	}
	return m.next.Decode(c, target)
}
