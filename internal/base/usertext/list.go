package usertext

import (
	"strings"
	"unicode"
)

// List returns the items of a list that is separated by commas, white space or both. The AWS CLI's
// text output, for example, has tabs and line breaks.
func List(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}
