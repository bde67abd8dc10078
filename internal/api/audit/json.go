package audit

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

// appendNamed appends `,"name":"value"`, or nothing for an empty value.
func appendNamed(buf []byte, name, value string) []byte {
	if value == "" {
		return buf
	}
	buf = append(append(append(buf, ',', '"'), name...), '"', ':')
	return appendString(buf, value)
}

// appendMembers appends members as an object. They may contain strings, booleans, integers, times, Members, and slices and maps with
// string keys of these. Pointers are followed, and nil values omitted. A single member without a name is the JSON of the object.
// Values are cut when buf reaches the length end.
func appendMembers(buf []byte, members Members, end int) ([]byte, error) {
	if len(members) == 1 && members[0].Name == "" {
		return append(buf, members[0].Value.(jsontext.Value)...), nil
	}
	buf = append(buf, '{')
	first := true
	for _, m := range members {
		v := reflect.ValueOf(m.Value)
		for v.Kind() == reflect.Pointer && !v.IsNil() {
			v = v.Elem()
		}
		if isNil := nilable(v.Kind()) && v.IsNil(); isNil || !v.IsValid() {
			continue
		}
		if !first {
			buf = append(buf, ',')
		}
		first = false
		buf = append(appendString(buf, m.Name), ':')
		var err error
		if buf, err = appendValue(buf, v, end); err != nil {
			return buf, fmt.Errorf("member %s: %w", m.Name, err)
		}
	}
	return append(buf, '}'), nil
}

func nilable(k reflect.Kind) bool {
	return k == reflect.Pointer || k == reflect.Map || k == reflect.Slice || k == reflect.Interface
}

func appendValue(buf []byte, v reflect.Value, end int) ([]byte, error) {
	switch x := v.Interface().(type) {
	case Members:
		return appendMembers(buf, x, end)
	case beginning:
		return appendValue(buf, reflect.Indirect(reflect.ValueOf(x.value)), len(buf)+maxShort)
	case time.Time:
		buf = append(buf, '"')
		buf = x.UTC().AppendFormat(buf, "Jan 2, 2006, 3:04:05 PM")
		return append(buf, '"'), nil
	}
	switch v.Kind() {
	case reflect.String:
		return appendString(buf, cutText(v.String(), end-len(buf))), nil
	case reflect.Bool:
		return strconv.AppendBool(buf, v.Bool()), nil
	case reflect.Int, reflect.Int32, reflect.Int64:
		return strconv.AppendInt(buf, v.Int(), 10), nil
	case reflect.Slice:
		return appendSlice(buf, v, end)
	case reflect.Map:
		return appendMap(buf, v, end)
	default:
		return buf, fmt.Errorf("a %s cannot be part of an event", v.Type())
	}
}

func appendSlice(buf []byte, v reflect.Value, end int) ([]byte, error) {
	if v.Type().Elem().Kind() == reflect.Uint8 {
		return buf, fmt.Errorf("bytes are never part of an event")
	}
	buf = append(buf, '[')
	for i := 0; i < v.Len() && len(buf) < end; i++ {
		if i > 0 {
			buf = append(buf, ',')
		}
		var err error
		if buf, err = appendValue(buf, v.Index(i), end); err != nil {
			return buf, err
		}
	}
	return append(buf, ']'), nil
}

// appendMap sorts the keys, so that equal events have the same JSON.
func appendMap(buf []byte, v reflect.Value, end int) ([]byte, error) {
	if v.Type().Key().Kind() != reflect.String {
		return buf, fmt.Errorf("a %s cannot be part of an event", v.Type())
	}
	keys := v.MapKeys()
	slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
	buf = append(buf, '{')
	for i, k := range keys {
		if cutText(k.String(), end-len(buf)) != k.String() { // a cut key could equal another
			break
		}
		if i > 0 {
			buf = append(buf, ',')
		}
		buf = append(appendString(buf, k.String()), ':')
		var err error
		if buf, err = appendValue(buf, v.MapIndex(k), end); err != nil {
			return buf, err
		}
	}
	return append(buf, '}'), nil
}

func appendString(buf []byte, s string) []byte {
	if isPlain(s) {
		return appendPlain(buf, s)
	}
	if !strings.ContainsFunc(s, needsMarshal) { // such as the JSON in events of key stores
		return appendQuoted(buf, s)
	}
	quoted, err := json.Marshal(s)
	if err != nil { // json.Marshal of a string cannot fail: invalid UTF-8 is replaced
		panic(err)
	}
	return append(buf, quoted...)
}

// needsMarshal reports whether json.Marshal may write r differently than appendQuoted.
func needsMarshal(r rune) bool { return r == '<' || r == '>' || r == '&' || r >= utf8.RuneSelf }

// isPlain reports whether s needs no escapes, like almost all values.
func isPlain(s string) bool {
	for i := range len(s) {
		if !plainBytes[s[i]] {
			return false
		}
	}
	return true
}

var plainBytes = func() (plain [256]bool) {
	for c := ' '; c < utf8.RuneSelf; c++ {
		plain[c] = c != '"' && c != '\\'
	}
	return plain
}()

func appendPlain(buf []byte, s string) []byte { return append(append(append(buf, '"'), s...), '"') }
