package sqlstore

import (
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"fmt"
	"reflect"
	"time"
)

// column stores a value as JSON text.
type column[T any] struct{ value *T }

func asJSON[T any](value *T) column[T] { return column[T]{value} }

// Value implements driver.Valuer.
func (c column[T]) Value() (driver.Value, error) {
	text, err := json.Marshal(c.value)
	return string(text), err
}

// Scan implements sql.Scanner.
func (c column[T]) Scan(v any) error {
	text, err := textOf(v)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, c.value)
}

// textOf returns the text of a column, for which the driver returns a string or bytes.
func textOf(v any) ([]byte, error) {
	switch text := v.(type) {
	case string:
		return []byte(text), nil
	case []byte:
		return text, nil
	default:
		return nil, fmt.Errorf("reading a text column: unexpected type %T", v)
	}
}

// instant stores a time in milliseconds.
type instant time.Time

func asMillis(t *time.Time) *instant { return (*instant)(t) }

// Value implements driver.Valuer.
func (t *instant) Value() (driver.Value, error) { return millis(time.Time(*t)), nil }

// Scan implements sql.Scanner.
func (t *instant) Scan(v any) error {
	var ms int64
	err := assign(&ms, v)
	*t = instant(fromMillis(ms))
	return err
}

// storedForm returns a field's value as both databases store and return it: an int64, a string or bytes.
func storedForm(field any) (any, error) {
	value, err := driver.DefaultParameterConverter.ConvertValue(field)
	switch v := value.(type) {
	case bool:
		if value = int64(0); v {
			value = int64(1)
		}
	case []byte:
		value = blob(v)
	}
	return value, err
}

// blob replaces nil with an empty slice, because the columns are NOT NULL.
func blob(b []byte) []byte {
	if b == nil {
		return []byte{}
	}
	return b
}

// assign reverses storedForm. Unlike database/sql, it does not convert between numbers and text, because proofs leave out both 0 and "".
func assign(field, value any) error {
	if s, ok := field.(sql.Scanner); ok {
		return s.Scan(value)
	}
	to, from := reflect.ValueOf(field).Elem(), reflect.ValueOf(value)
	switch {
	case from.CanInt() && to.Kind() == reflect.Bool:
		to.SetBool(from.Int() != 0)
	case value != nil && from.CanInt() == (to.CanInt() || to.CanUint()) && from.CanConvert(to.Type()):
		to.Set(from.Convert(to.Type()))
	default:
		return fmt.Errorf("unexpected type %T", value)
	}
	return nil
}
