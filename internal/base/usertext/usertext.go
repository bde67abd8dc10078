// Package usertext reads texts that people typed, pasted or saved: passphrases, paths, URLs, JSON, YAML and PEM. Editors, shells and web
// pages change such texts invisibly, so every text from a person goes through this package first.
package usertext

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Decode returns a file's text in UTF-8, without a byte order mark. Windows also saves texts as UTF-16.
//
// Keys are derived from the result (see Secret), so it must not change even for malformed text,
// which golang.org/x/text decodes differently.
func Decode(data []byte) ([]byte, error) {
	switch {
	case bytes.HasPrefix(data, []byte("\xef\xbb\xbf")):
		data = data[3:]
	case bytes.HasPrefix(data, []byte("\xff\xfe")):
		return decode16(data[2:], binary.LittleEndian)
	case bytes.HasPrefix(data, []byte("\xfe\xff")):
		return decode16(data[2:], binary.BigEndian)
	}
	if !utf8.Valid(data) {
		return nil, errors.New("it is not UTF-8 text; save it as UTF-8")
	}
	return data, nil
}

func decode16(data []byte, order binary.ByteOrder) ([]byte, error) {
	if len(data)%2 != 0 {
		return nil, errors.New("it appears to be truncated UTF-16 text; save it as UTF-8")
	}
	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = order.Uint16(data[2*i:])
	}
	text := make([]byte, 0, len(data))
	for _, r := range utf16.Decode(units) {
		text = utf8.AppendRune(text, r)
	}
	clear(units) // data may be a secret
	return text, nil
}

// JSON is json.Unmarshal for a file that people may edit.
func JSON(data []byte, into any) error {
	text, err := Decode(data)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

// Secret returns the passphrase or password in a file or variable. Only what an editor adds is removed: a byte order mark, UTF-16 and the
// last line end. Bytes that are no text are returned unchanged.
func Secret(data []byte) []byte {
	text, err := Decode(data)
	if err != nil {
		return data
	}
	text = bytes.TrimSuffix(text, []byte("\n"))
	return bytes.TrimSuffix(text, []byte("\r"))
}

// Plain returns a text of several lines with line feeds as line ends and ordinary spaces, and without a byte order mark.
func Plain(text string) string {
	return plain.Replace(strings.TrimPrefix(text, "\ufeff"))
}

var plain = strings.NewReplacer("\r\n", "\n", "\u00a0", " ", "\u202f", " ", "\u2007", " ")

// Value returns a value of one line, such as a path, a URL or an ARN, without surrounding spaces and line ends. It refuses characters that
// cannot be meant: quotation marks around the value, which a shell or a configuration file left there, and control characters.
func Value(text string) (string, error) {
	value := strings.TrimSpace(Plain(text))
	for _, r := range value {
		if name := invisible(r); name != "" {
			return "", fmt.Errorf("it contains %s; remove that character", name)
		}
	}
	first, _ := utf8.DecodeRuneInString(value)
	last, _ := utf8.DecodeLastRuneInString(value)
	for _, r := range []rune{first, last} {
		if strings.ContainsRune(quotationMarks, r) {
			return "", fmt.Errorf("it begins or ends with the quotation mark %c; remove the quotation marks", r)
		}
	}
	return value, nil
}

const quotationMarks = "\"'`“”„‟‘’‚‛«»‹›"

// invisible returns the name of an invisible character, or "" for any other.
func invisible(r rune) string {
	switch r {
	case '\n', '\r':
		return "a line break"
	case '\t':
		return "a tab"
	case 0:
		return "a NUL character (U+0000)"
	case 0x1b:
		return "an escape character (U+001B)"
	}
	joiner := r == 0x200c || r == 0x200d // which words of several languages need
	if unicode.IsControl(r) || unicode.Is(unicode.Cf, r) && !joiner {
		return fmt.Sprintf("the invisible character %U", r)
	}
	return ""
}
