package cloudhsmcli

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"keyward/internal/hsm/hsmproto"
)

// filter selects the keys that match all its terms.
type filter struct {
	request hsmproto.FindKeysRequest
	details map[string]string // wanted attributes of pairs, which are part of their public key
	none    bool              // no key can match, because terms contradict each other
}

func parseFilter(terms []string) (*filter, error) {
	f := &filter{}
	for _, term := range terms {
		name, value, ok := strings.Cut(term, "=")
		if !ok || !f.add(name, value) {
			return nil, failf("Invalid key filter: %s", term)
		}
	}
	return f, nil
}

// add adds a term and reports whether it is valid.
func (f *filter) add(name, value string) bool {
	if name == "key-reference" || name == "attr.key-reference" { // the KMS Developer Guide has the second
		return setTerm(f, &f.request.Reference, value, parseReference)
	}
	attribute, ok := strings.CutPrefix(name, "attr.")
	if !ok {
		return false
	}
	switch attribute {
	case "label":
		return setTerm(f, &f.request.Label, value, parseText)
	case "id":
		return setBytesTerm(f, &f.request.ID, value)
	case "check-value":
		return setBytesTerm(f, &f.request.CheckValue, value)
	case "class":
		return setTerm(f, &f.request.Class, value, parseText)
	case "key-type":
		return setTerm(f, &f.request.Type, value, parseText)
	case "key-length-bytes":
		return setTerm(f, &f.request.Length, value, parseLength)
	}
	if slices.Contains(pairAttributes, attribute) {
		return f.addDetail(attribute, value)
	}
	return isBoolean(attribute) && f.addBoolean(attribute, value)
}

func (f *filter) addDetail(name, value string) bool {
	if f.details == nil {
		f.details = make(map[string]string)
	}
	before, given := f.details[name]
	f.none = f.none || given && before != value
	f.details[name] = value
	return true
}

// hasDetails reports whether a key has the wanted attributes of pairs.
func (f *filter) hasDetails(k hsmproto.Key) bool {
	found := 0
	for _, m := range pairDetails(k) {
		if wanted, ok := f.details[m.name]; ok {
			if fmt.Sprint(m.value) != wanted && (m.name != "curve" || curveOf(wanted) != curveOf(fmt.Sprint(m.value))) {
				return false
			}
			found++
		}
	}
	return found == len(f.details)
}

func (f *filter) addBoolean(name, value string) bool {
	on, ok := parseBoolean(value)
	if !ok {
		return false
	}
	if f.request.Attributes == nil {
		f.request.Attributes = make(map[string]bool)
	}
	before, given := f.request.Attributes[name]
	f.none = f.none || given && before != on
	f.request.Attributes[name] = on
	return true
}

// setTerm sets a member of the request. If it already has another value, no key can match.
func setTerm[T comparable](f *filter, member **T, value string, parse func(string) (T, bool)) bool {
	parsed, ok := parse(value)
	if !ok {
		return false
	}
	if *member != nil && **member != parsed {
		f.none = true
	}
	*member = &parsed
	return true
}

func setBytesTerm(f *filter, member **[]byte, value string) bool {
	parsed, ok := parseHex(value)
	if !ok {
		return false
	}
	if *member != nil && !bytes.Equal(**member, parsed) {
		f.none = true
	}
	*member = &parsed
	return true
}

func parseText(value string) (string, bool) { return value, true }

func parseBoolean(value string) (on, ok bool) {
	return value == "true", value == "true" || value == "false"
}

// parseReference parses a decimal number, or a hexadecimal one with the prefix 0x.
func parseReference(value string) (uint64, bool) {
	base := 10
	if digits, ok := strings.CutPrefix(value, "0x"); ok {
		value, base = digits, 16
	}
	n, err := strconv.ParseUint(value, base, 64)
	return n, err == nil
}

func parseLength(value string) (int, bool) {
	n, err := strconv.ParseUint(value, 10, 31)
	return int(n), err == nil
}

// parseHex parses hexadecimal digits with the prefix 0x. An odd number of digits gets a leading zero, because an
// example in AWS's documentation has 17. The result is never nil: "0x" matches keys without an id.
func parseHex(value string) ([]byte, bool) {
	digits, ok := strings.CutPrefix(value, "0x")
	if !ok {
		return nil, false
	}
	if len(digits)%2 == 1 {
		digits = "0" + digits
	}
	parsed, err := hex.DecodeString(digits)
	return parsed, err == nil
}
