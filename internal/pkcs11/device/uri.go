package device

import (
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
)

// Prefix begins the URI of a key in a device.
const Prefix = "pkcs11:"

// ExampleURI has all attributes that a URI needs.
const ExampleURI = Prefix + "token=LABEL;object=LABEL?module-path=/path/to/library.so&pin-source=/path/to/pin"

// URI names a key in a device (RFC 7512).
type URI struct {
	Token   string // the token's label; numbers of slots change between starts
	Serial  string // optional; selects one of several tokens with that label
	Object  string // the key's label
	Module  string // the path of the vendor's library
	PINFile string
}

// fileScheme matches the beginnings of a local file's URI (RFC 8089), with the first slash of its path.
var fileScheme = regexp.MustCompile(`^file:(//(localhost)?)?/`)

// ParseURI reads a URI. Its errors do not quote the text, which may contain a PIN.
func ParseURI(text string) (u URI, err error) {
	rest, ok := strings.CutPrefix(text, Prefix)
	path, query, _ := strings.Cut(rest, "?")
	switch {
	case !ok:
		err = fmt.Errorf("must begin with %q", Prefix)
	case strings.Contains(text, "pin-value="):
		err = errors.New("contains pin-value, but other users can read command-line arguments: save the PIN in a file, " +
			"and specify the file with pin-source")
	default:
		err = readAttributes(path, ";", map[string]*string{"token": &u.Token, "serial": &u.Serial, "object": &u.Object})
	}
	if err == nil {
		err = readAttributes(query, "&", map[string]*string{"module-path": &u.Module, "pin-source": &u.PINFile})
	}
	u.PINFile = fileScheme.ReplaceAllString(u.PINFile, "/")
	if err == nil {
		err = u.validate()
	}
	if err != nil {
		return URI{}, &Error{BadURI, "the device's URI " + err.Error()}
	}
	return u, nil
}

func readAttributes(text, separator string, values map[string]*string) (err error) {
	for attribute := range strings.SplitSeq(text, separator) {
		name, value, _ := strings.Cut(attribute, "=")
		switch {
		case attribute == "":
		case values[name] == nil:
			return errors.New("may only have token, serial and object before the ?, and module-path and pin-source after it")
		case *values[name] != "":
			return fmt.Errorf("has %s twice", name)
		default:
			if *values[name], err = url.PathUnescape(value); err != nil {
				return fmt.Errorf("has an invalid escape sequence in %s: write %% as %%25", name)
			}
		}
	}
	return nil
}

func (u URI) validate() error {
	switch {
	case u.Token == "":
		return errors.New("needs token, the token's label")
	case u.Object == "":
		return errors.New("needs object, the key's label")
	case !filepath.IsAbs(u.Module):
		return errors.New("needs module-path, the absolute path of the device's library")
	case !filepath.IsAbs(u.PINFile):
		return errors.New("needs pin-source, the absolute path of a file with the PIN")
	}
	return nil
}

// KeyName returns the part of the URI that stays the same on other machines, and in a replacement of the device.
func (u URI) KeyName() string {
	escape := strings.NewReplacer("+", "%20")
	return Prefix + "token=" + escape.Replace(url.QueryEscape(u.Token)) + ";object=" + escape.Replace(url.QueryEscape(u.Object))
}
