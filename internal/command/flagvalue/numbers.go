// Package flagvalue has the rules for values that all of keyward's command line parsers share:
// numbers are decimal, and values must not be empty.
package flagvalue

import (
	"errors"
	"reflect"
	"regexp"
	"strconv"

	"github.com/alecthomas/kong"

	"keyward/internal/base/usertext"
)

// DecimalNumbers replaces the parser's mappers for numbers, which follow Go's syntax and read 077
// as 63. It also applies to named types, and to the elements of pointers, slices and maps.
func DecimalNumbers() kong.Option {
	kinds := []reflect.Kind{
		reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64,
		reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64,
		reflect.Float32, reflect.Float64,
	}

	return kong.OptionFunc(func(parser *kong.Kong) error {
		for _, kind := range kinds {
			if err := kong.KindMapper(kind, kong.MapperFunc(decodeNumber)).Apply(parser); err != nil {
				return err
			}
		}
		return nil
	})
}

func decodeNumber(c *kong.DecodeContext, target reflect.Value) error {
	var text string
	if err := c.Scan.PopValueInto("number", &text); err != nil {
		return err
	}
	text, err := usertext.Value(text)
	if err != nil {
		return err
	}

	// The errors of strconv quote the text, which may be a misplaced secret.
	switch err := setNumber(target, text); {
	case err == nil:
		return nil
	case errors.Is(err, strconv.ErrRange):
		return errors.New("the number is out of range")
	case target.CanFloat():
		return errors.New("expected a decimal number, such as 10 or 0.5")
	case target.CanUint():
		return errors.New("expected a whole decimal number without a sign, such as 10")
	default:
		return errors.New("expected a whole decimal number, such as 10")
	}
}

// decimalFloat excludes the other forms that strconv.ParseFloat accepts, such as 0x1p4 and NaN.
var decimalFloat = regexp.MustCompile(`^[-+.\deE]+$`)

func setNumber(target reflect.Value, text string) error {
	bits := target.Type().Bits()

	switch {
	case target.CanInt():
		n, err := strconv.ParseInt(text, 10, bits)
		target.SetInt(n)
		return err
	case target.CanUint():
		n, err := strconv.ParseUint(text, 10, bits)
		target.SetUint(n)
		return err
	case decimalFloat.MatchString(text):
		n, err := strconv.ParseFloat(text, bits)
		target.SetFloat(n)
		return err
	default:
		return strconv.ErrSyntax
	}
}
