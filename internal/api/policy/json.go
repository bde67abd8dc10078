package policy

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

// WhyNotJSON returns where and why a text is not JSON, or "". odd is set if the reason is a character that web pages and word processors put
// in the place of a space or a quotation mark.
func WhyNotJSON(document []byte) (why string, odd bool) {
	err := json.Unmarshal(document, new(any))
	syntax, ok := errors.AsType[*json.SyntaxError](err)
	if !ok {
		return repeatedName(document), false
	}

	// The offset follows the character's first byte in Go 1.26, and its last byte in later versions.
	_, size := utf8.DecodeLastRune(document[:syntax.Offset])
	at := int(syntax.Offset) - size

	line := 1 + bytes.Count(document[:at], []byte("\n"))
	r, _ := utf8.DecodeRune(document[at:])
	switch {
	case r < utf8.RuneSelf || r == utf8.RuneError || isTruncated(document):
		return fmt.Sprintf("line %d: %v", line, syntax), false
	case r == '\u00a0':
		return fmt.Sprintf("line %d has a no-break space (U+00A0) outside of quotation marks", line), true
	case r == '\ufeff':
		return fmt.Sprintf("line %d begins with a byte order mark (U+FEFF)", line), true
	case unicode.IsGraphic(r):
		return fmt.Sprintf("line %d has the character %c (%U) outside of quotation marks", line, r, r), true
	default:
		return fmt.Sprintf("line %d has the invisible character %U outside of quotation marks", line, r), true
	}
}

// isTruncated reports whether a text ends in the middle of a JSON value.
func isTruncated(document []byte) bool {
	err := json.NewDecoder(bytes.NewReader(document)).Decode(new(any))
	return errors.Is(err, io.ErrUnexpectedEOF)
}

// repeatedName returns where an object has a name twice, which encoding/json accepts, or "".
func repeatedName(document []byte) string {
	_, err := jsontext.NewDecoder(bytes.NewReader(document)).ReadValue()
	syntax, ok := errors.AsType[*jsontext.SyntacticError](err)
	if !ok || syntax.Err != jsontext.ErrDuplicateName {
		return ""
	}
	line := 1 + bytes.Count(document[:syntax.ByteOffset], []byte("\n"))
	return fmt.Sprintf("line %d: the name %q appears twice in the same object", line, syntax.JSONPointer.LastToken())
}

// notJSON returns AWS's error for a document that is not JSON. Clients get the cause only if it is invisible in most editors.
func (g grammar) notJSON(document []byte) error {
	m := g.syntax(ErrJSON)
	switch why, odd := WhyNotJSON(document); {
	case odd:
		return malformed("%s: %s.", strings.TrimSuffix(m.Reason, "."), why)
	case why != "":
		return fmt.Errorf("%w: %s", m, why)
	default:
		return m
	}
}
