// Package awsquery decodes and encodes the AWS Query protocols on the server side, in the dialect of STS and IAM and in
// that of EC2. It decodes form parameters into Go structs and encodes Go structs as XML.
//
// An input field is named by its tag `query:"Name"`, or by its Go name without one. Elements of a list of scalars are
// named Name.1, Name.2, …, or Name.member.1 as in IAM and STS. Fields of a list's structures are named Name.1.Field,
// and fields of a nested structure Name.Field. Fields of an embedded structure have no prefix.
//
// An output field is named by its tag `xml:"name"`, or by its Go name. EC2's lists are written as
// <name><item>…</item></name>, IAM's and STS's lists as <name><member>…</member></name>. Nil pointers and nil lists are
// omitted, empty lists are empty elements, times are ISO 8601 with milliseconds.
package awsquery

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"time"

	"keyward/internal/base/fault"
)

// Limits of a request.
const (
	maxParameters = 2000
	maxNesting    = 8
	maxElements   = 1000
)

// parameters is a request's form as a tree: "Filter.1.Name" is the child Name of the child 1 of the child Filter.
type parameters struct {
	value    string
	set      bool
	children map[string]*parameters
}

// Decode decodes the form into in, a pointer to a struct. It ignores unknown parameters, as EC2 and STS do. The error
// is a *fault.Error.
func Decode(form url.Values, in any) error {
	root, err := tree(form)
	if err != nil {
		return err
	}
	return root.fill(reflect.ValueOf(in).Elem(), "")
}

func tree(form url.Values) (*parameters, error) {
	if len(form) > maxParameters {
		return nil, fault.New("MalformedQueryString", "The query string has more than %d parameters.", maxParameters)
	}
	root := &parameters{}
	for name, values := range form {
		if len(values) > 1 || strings.Count(name, ".") >= maxNesting { // counted first: splitting a name with a million dots would take much memory
			return nil, fault.New("MalformedQueryString", "The parameter %.100s is repeated or nested too deeply.", name)
		}
		leaf := root.descend(strings.Split(name, "."))
		leaf.value, leaf.set = values[0], true
	}
	return root, nil
}

func (p *parameters) descend(path []string) *parameters {
	for _, part := range path {
		if p.children == nil {
			p.children = map[string]*parameters{}
		}
		next := p.children[part]
		if next == nil {
			next = &parameters{}
			p.children[part] = next
		}
		p = next
	}
	return p
}

// fill sets v from p. path is p's full name, for messages.
func (p *parameters) fill(v reflect.Value, path string) error {
	switch {
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return p.fill(v.Elem(), path)
	case v.Type() == timeType:
		return p.time(v, path)
	case v.Kind() == reflect.Struct:
		return p.structure(v, path)
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return p.blob(v, path)
	case v.Kind() == reflect.Slice:
		return p.list(v, path)
	default:
		return p.scalar(v, path)
	}
}

var timeType = reflect.TypeFor[time.Time]()

func (p *parameters) structure(v reflect.Value, path string) error {
	t := v.Type()
	for i := range t.NumField() {
		f := t.Field(i)
		if f.Anonymous && f.Type.Kind() == reflect.Struct {
			if err := p.structure(v.Field(i), path); err != nil {
				return err
			}
		}
		if !f.IsExported() {
			continue
		}
		name, child := p.child(f)
		if child == nil {
			continue
		}
		if err := child.fill(v.Field(i), join(path, name)); err != nil {
			return err
		}
	}
	return nil
}

// child finds the parameter of a field. Names are case-sensitive. The one exception is PolicyArns.member.1.arn of STS,
// whose field in the SDK is Arn.
func (p *parameters) child(f reflect.StructField) (string, *parameters) {
	name := cmp.Or(f.Tag.Get("query"), f.Name)
	if child := p.children[name]; child != nil || name != "Arn" {
		return name, child
	}
	return "arn", p.children["arn"]
}

func join(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}

// list reads elements 1, 2, … up to the first missing one. A single empty parameter means an empty list.
func (p *parameters) list(v reflect.Value, path string) error {
	if m := p.children["member"]; m != nil {
		p, path = m, path+".member"
	}
	v.Set(reflect.MakeSlice(v.Type(), 0, 4))
	for i := 1; ; i++ {
		name := strconv.Itoa(i)
		child := p.children[name]
		if child == nil {
			return p.checkGaps(i, path)
		}
		if i > maxElements {
			return fault.New("InvalidParameterValue", "The parameter %s has more than %d elements.", path, maxElements)
		}
		element := reflect.New(v.Type().Elem()).Elem()
		if err := child.fill(element, join(path, name)); err != nil {
			return err
		}
		v.Set(reflect.Append(v, element))
	}
}

// checkGaps returns an error if there are elements after the first missing one. Ignoring them would hide a mistake.
func (p *parameters) checkGaps(missing int, path string) error {
	for name := range p.children {
		if n, err := strconv.Atoi(name); err != nil || n < 1 || n > missing {
			return fault.New("InvalidParameterValue", "The elements of the parameter %s must be numbered from 1 without gaps.", path)
		}
	}
	return nil
}

func (p *parameters) scalar(v reflect.Value, path string) error {
	if !p.set {
		return fault.New("InvalidParameterValue", "The parameter %s is not a structure.", path)
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString(p.value)
		return nil
	case reflect.Bool:
		return p.boolean(v, path)
	case reflect.Int, reflect.Int32, reflect.Int64:
		n, err := strconv.ParseInt(p.value, 10, v.Type().Bits())
		if err != nil {
			return p.invalid(path)
		}
		v.SetInt(n)
		return nil
	default:
		return fmt.Errorf("awsquery: no way to read a %s", v.Type())
	}
}

func (p *parameters) boolean(v reflect.Value, path string) error {
	switch strings.ToLower(p.value) {
	case "true":
		v.SetBool(true)
	case "false":
		v.SetBool(false)
	default:
		return p.invalid(path)
	}
	return nil
}

func (p *parameters) blob(v reflect.Value, path string) error {
	b, err := base64.StdEncoding.DecodeString(p.value)
	if err != nil {
		return p.invalid(path)
	}
	v.SetBytes(b)
	return nil
}

func (p *parameters) time(v reflect.Value, path string) error {
	t, err := time.Parse(time.RFC3339, p.value)
	if err != nil {
		return p.invalid(path)
	}
	v.Set(reflect.ValueOf(t.UTC()))
	return nil
}

func (p *parameters) invalid(path string) error {
	return fault.New("InvalidParameterValue", "Value (%s) for parameter %s is invalid.", p.value, path)
}
