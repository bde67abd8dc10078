// Package awsjson decodes and encodes the AWS JSON 1.1 protocol on the server side, using the SDK's input and output
// structs. It knows JSON and how the SDK represents values (pointers for optional members, time.Time for timestamps,
// []byte for blobs), but neither HTTP nor any service.
package awsjson

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"keyward/internal/base/fault"
)

const serialization = "SerializationException"

// maxEpoch is the end of the year 9999, in seconds. Later times do not fit the formats that keyward writes.
const maxEpoch = 253402300799

// decodeOptions adds AWS's timestamps, which are numbers of seconds, to the library's defaults: names are
// case-sensitive, unknown members are ignored, duplicate names and invalid UTF-8 are errors.
var decodeOptions = json.WithUnmarshalers(json.UnmarshalFromFunc(readTime))

// Decode decodes a request's body into in, a pointer to a struct. null means absent, and an empty body means {}. The
// error is a *fault.Error with code SerializationException.
func Decode(body []byte, in any) error {
	if len(body) == 0 {
		return nil
	}
	if err := json.Unmarshal(body, in, decodeOptions); err != nil {
		return fault.New(serialization, "%s", clientMessage(err)).Because(withoutValues(err))
	}
	return nil
}

func readTime(d *jsontext.Decoder, t *time.Time) error {
	tok, err := d.ReadToken()
	if err != nil {
		return err
	}
	switch tok.Kind() {
	case 'n':
		*t = time.Time{}
		return nil
	case '0':
		return setEpoch(t, tok)
	default:
		return conversionError(valueName(tok.Kind()) + " cannot be converted to Timestamp")
	}
}

func setEpoch(t *time.Time, tok jsontext.Token) error {
	seconds, err := tok.Float()
	if err != nil || math.Abs(seconds) > maxEpoch {
		return conversionError("NUMBER_VALUE cannot be converted to Timestamp")
	}
	*t = time.UnixMilli(int64(math.Round(seconds * 1000))).UTC()
	return nil
}

// conversionError is a text for the client about a value of the wrong type.
type conversionError string

func (m conversionError) Error() string { return string(m) }

// clientMessage returns the message for the client. Like AWS, it is empty for malformed JSON and names a wrong type.
func clientMessage(err error) string {
	if own, ok := errors.AsType[conversionError](err); ok {
		return string(own)
	}
	var s *json.SemanticError
	if !errors.As(err, &s) || s.GoType == nil {
		return ""
	}
	switch s.JSONKind {
	case '{':
		return "Start of structure or map found where not expected."
	case '[':
		return "Start of list found where not expected."
	case '"', '0', 't', 'f':
		return valueName(s.JSONKind) + " cannot be converted to " + kindName(s.GoType)
	}
	return ""
}

func valueName(k jsontext.Kind) string {
	switch k {
	case '"':
		return "STRING_VALUE"
	case '0':
		return "NUMBER_VALUE"
	case 't':
		return "TRUE_VALUE"
	case 'f':
		return "FALSE_VALUE"
	default:
		return "Structure or list"
	}
}

func kindName(t reflect.Type) string {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t == timeType {
		return "Timestamp"
	}
	switch t.Kind() {
	case reflect.Int32, reflect.Int64, reflect.Int:
		return "Integer"
	case reflect.Bool:
		return "Boolean"
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			return "Blob"
		}
		return "List"
	case reflect.Map, reflect.Struct:
		return "Structure"
	default:
		return "String"
	}
}

// withoutValues returns an error for the log that gives err's position but no value, which may be a secret.
func withoutValues(err error) error {
	if semantic, ok := errors.AsType[*json.SemanticError](err); ok {
		return fmt.Errorf("json: unfit value of kind %v at offset %d", semantic.JSONKind, semantic.ByteOffset)
	}
	if syntactic, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return fmt.Errorf("json: malformed at offset %d", syntactic.ByteOffset)
	}
	return errors.New("json: malformed")
}
