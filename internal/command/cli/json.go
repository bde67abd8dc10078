package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"regexp"
	"strings"
	"sync"
	"time"

	"keyward/internal/base/terminal"
)

// JSONFlag is the flag of the commands that list or check something. Such a command passes its result to Env.Record, and prints its text as
// always. So its warnings and its exit status are the same with the flag.
type JSONFlag struct {
	JSON bool `name:"json" help:"Print the result as one JSON object."`
}

func (f JSONFlag) WantsJSON() bool { return f.JSON }

// OnlyWithCheck validates the flag for a command that changes something unless --check is set.
func (f JSONFlag) OnlyWithCheck(check bool) error {
	if f.JSON && !check {
		return errors.New("--json requires --check")
	}
	return nil
}

// Object is a JSON object.
type Object = map[string]any

// Record adds the members of an object or struct to the result that --json prints.
func (e Env) Record(result any) {
	if e.result != nil {
		maps.Copy(e.result, jsonValue(reflect.ValueOf(result)).(Object))
	}
}

// RecordItem adds an item to a list in the result. It prints the item immediately, so the list can be
// larger than memory. A result can have one such list, and needs other members too.
func (e Env) RecordItem(list string, item any) error {
	if e.result == nil {
		return nil
	}

	before := ",\n    "
	if !e.list.begun {
		before = fmt.Sprintf("{\n  %q: [\n    ", list)
		e.list.begun = true
	}

	text, err := encodeJSON(jsonValue(reflect.ValueOf(item)), "")
	if err == nil {
		_, err = io.WriteString(e.list.out, before+strings.TrimSpace(text))
	}
	return err
}

// streamedList is the state of RecordItem.
type streamedList struct {
	out   io.Writer
	begun bool
}

// RunForJSON runs a command, and prints its result instead of its text. The message of an error is the member "error".
func (e Env) RunForJSON(run func(Env) error) error {
	stdout := e.Stdout
	e.Stdout, e.result = io.Discard, Object{}
	e.list = &streamedList{out: stdout}
	err := run(e)
	if _, silent := errors.AsType[ExitStatus](err); err != nil && !silent {
		e.Record(Object{"error": err})
	}
	if !e.list.begun {
		return cmp.Or(PrintJSON(stdout, e.result), err)
	}

	rest, failure := encodeJSON(e.result, "  ")
	if failure == nil {
		_, failure = io.WriteString(stdout, "\n  ],"+strings.TrimPrefix(rest, "{"))
	}
	return cmp.Or(failure, err)
}

// PrintJSON prints a value with indentation, in a form that is safe for terminals.
func PrintJSON(out io.Writer, value any) error {
	text, err := encodeJSON(value, "  ")
	if err == nil {
		_, err = io.WriteString(out, text)
	}
	return err
}

func encodeJSON(value any, indent string) (string, error) {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetIndent("", indent)
	encoder.SetEscapeHTML(false)

	err := encoder.Encode(value)
	return terminal.JSON(text.String()), err
}

// jsonValue converts a value to the form of --json: names are in camelCase, an empty list is [], an error is its message, and a missing
// value is null. Structs with JSON tags keep their own form.
func jsonValue(v reflect.Value) any {
	if !v.IsValid() {
		return nil
	}
	switch value := v.Interface().(type) {
	case error:
		return value.Error()
	case time.Time:
		if value.IsZero() {
			return nil
		}
		return value.UTC()
	case Object:
		members := Object{}
		for name, member := range value {
			members[name] = jsonValue(reflect.ValueOf(member))
		}
		return members
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return jsonValue(v.Elem())
	case reflect.Slice:
		items := make([]any, v.Len())
		for i := range items {
			items[i] = jsonValue(v.Index(i))
		}
		return items
	case reflect.Struct:
		return jsonStruct(v)
	}
	return v.Interface()
}

func jsonStruct(v reflect.Value) any {
	layout := layoutOf(v.Type())
	if layout.tagged {
		return v.Interface()
	}

	members := make(Object, len(layout.fields))
	for name, index := range layout.fields {
		members[name] = jsonValue(v.FieldByIndex(index))
	}
	return members
}

// structLayout is cached, because a list can have very many items of one type.
type structLayout struct {
	tagged bool
	fields map[string][]int // indexes by the members' names
}

var structLayouts sync.Map

func layoutOf(t reflect.Type) structLayout {
	if cached, ok := structLayouts.Load(t); ok {
		return cached.(structLayout)
	}

	layout := structLayout{fields: map[string][]int{}}
	for _, field := range reflect.VisibleFields(t) {
		layout.tagged = layout.tagged || field.Tag.Get("json") != ""
		if field.IsExported() && !field.Anonymous {
			layout.fields[camelCase(field.Name)] = field.Index
		}
	}

	structLayouts.Store(t, layout)
	return layout
}

var capitals = regexp.MustCompile(`[A-Z]+`)

// camelCase converts a name such as BackupID to backupId.
func camelCase(name string) string {
	name = capitals.ReplaceAllStringFunc(name, func(word string) string { return word[:1] + strings.ToLower(word[1:]) })
	return strings.ToLower(name[:1]) + name[1:]
}
