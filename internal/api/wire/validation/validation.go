// Package validation checks requests against AWS's service models: required members, lengths, ranges, patterns and
// enumerations. It reports all violations of a request together, with AWS's texts. The services check rules that depend
// on state or on several members, and bounds that differ from the model.
//
// The rules are the CSV files in this directory. Those of CloudHSM, IAM, IAM Toolbox, STS and tagging were written by hand
// from AWS's API references. Those of keyward belong to package operator.
package validation

import (
	"cmp"
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"sync"

	"keyward/internal/base/fault"
)

// shape holds the rules of a named shape in a service model. max 0 means that the model has no bounds.
type shape struct {
	min, max int64
	pattern  string
	enum     []string
	text     string // for values that do not match the pattern, where AWS does not show the pattern
}

// member is an input member with its path. "Tags.N.member.TagKey" is a member of the structures in a list,
// "Filters.key" means the keys of a map.
type member struct {
	path     string
	shape    string
	required bool
	hidden   bool // the value must not appear in a message
}

type table struct {
	shapes map[string]*shape
	inputs map[string][]member
}

// codes are the error codes for invalid requests, by operation.Service.Name.
var codes = map[string]string{
	"kms": "ValidationException", "keyward": "ValidationException", "cloudhsm": "CloudHsmInvalidRequestException", "iam": "ValidationError", "iam-toolbox": "ValidationException", "sts": "ValidationError", "tagging": "ValidationException",
	"organizations": "InvalidInputException",
}

// Code returns the error code with which a service rejects invalid input.
func Code(service string) string {
	if service == "ec2" { // has no table
		return "InvalidParameterValue"
	}
	return cmp.Or(codes[service], "ValidationException")
}

// Validator checks the input of one operation. It may be used concurrently; the zero value accepts everything.
type Validator struct {
	root       node
	code       string
	hideValues bool // omit all values from messages
}

// For returns the Validator of an operation for inputs of the type of in, a pointer to a struct. For a service without
// a table it accepts everything. For fails if the table lacks the operation or names a member that the type lacks: then
// the table does not match the SDK's version.
func For(service, operation string, in any) (*Validator, error) {
	t, ok := services()[service]
	if !ok {
		return &Validator{}, nil
	}
	if _, known := t.inputs[operation]; !known && reflect.TypeOf(in).Elem().NumField() > 1 {
		return nil, fmt.Errorf("validation: no table for %s %s", service, operation)
	}
	v := &Validator{code: codes[service], hideValues: service == "iam"} // as in recorded answers of IAM
	for _, m := range t.inputs[operation] {
		if err := v.add(t, m, reflect.TypeOf(in).Elem()); err != nil {
			return nil, fmt.Errorf("validation: %s %s: %s: %w", service, operation, m.path, err)
		}
	}
	return v, nil
}

func (v *Validator) add(t table, m member, in reflect.Type) error {
	n, err := v.root.find(strings.Split(m.path, "."), in)
	if err != nil {
		return err
	}
	n.required, n.hidden = m.required, m.hidden || v.hideValues
	s := t.shapes[m.shape]
	if s == nil {
		return nil
	}
	n.shape = s
	if s.pattern != "" {
		n.pattern, err = compile(s.pattern)
	}
	return err
}

// compile anchors a model's pattern at both ends and converts \uXXXX to Go's syntax.
func compile(pattern string) (*regexp.Regexp, error) {
	if known, ok := patterns.Load(pattern); ok {
		return known.(*regexp.Regexp), nil
	}
	compiled, err := regexp.Compile(`\A(?:` + unicodeEscape.ReplaceAllString(pattern, `\x{$1}`) + `)\z`)
	if err == nil {
		patterns.Store(pattern, compiled)
	}
	return compiled, err
}

// patterns has compiled patterns, because many members share one.
var patterns sync.Map

var unicodeEscape = regexp.MustCompile(`\\u([0-9A-Fa-f]{4})`)

// Loss is a detail of a member that was lost in decoding, because the SDK's type cannot represent it.
type Loss int

// The losses.
const (
	Empty      Loss = iota + 1 // an empty string, which looks absent in an enumeration
	NullWithin                 // a null in a list or map
)

// Validate returns nil, or a *fault.Error that lists every violation of in. The keys of lost are names as in messages,
// such as "keySpec".
func (v *Validator) Validate(in any, lost map[string]Loss) error {
	if len(v.root.children) == 0 {
		return nil
	}
	w := walk{lost: lost}
	for _, n := range v.root.children {
		n.member(&w, reflect.ValueOf(in).Elem())
	}
	switch {
	case w.count == 0 && w.text == "":
		return nil
	case w.count == 0:
		return fault.New(v.code, "%s", w.text)
	}
	plural := "s"
	if w.count == 1 {
		plural = ""
	}
	return fault.New(v.code, "%d validation error%s detected: %s", w.count, plural, strings.Join(w.found, "; "))
}
