package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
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

// RunForJSON runs a command, and prints its result instead of its text. The message of an error is the member "error".
func (e Env) RunForJSON(run func(Env) error) error {
	stdout := e.Stdout
	e.Stdout, e.result = io.Discard, Object{}
	err := run(e)
	if _, silent := errors.AsType[ExitStatus](err); err != nil && !silent {
		e.Record(Object{"error": err})
	}
	return cmp.Or(PrintJSON(stdout, e.result), err)
}

// PrintJSON prints a value with indentation, in a form that is safe for terminals.
func PrintJSON(out io.Writer, value any) error {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetIndent("", "  ")
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return err
	}
	_, err := io.WriteString(out, terminal.JSON(text.String()))
	return err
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
	fields := reflect.VisibleFields(v.Type())
	if slices.ContainsFunc(fields, func(f reflect.StructField) bool { return f.Tag.Get("json") != "" }) {
		return v.Interface()
	}
	members := Object{}
	for _, field := range fields {
		if field.IsExported() && !field.Anonymous {
			members[camelCase(field.Name)] = jsonValue(v.FieldByIndex(field.Index))
		}
	}
	return members
}

var capitals = regexp.MustCompile(`[A-Z]+`)

// camelCase converts a name such as BackupID to backupId.
func camelCase(name string) string {
	name = capitals.ReplaceAllStringFunc(name, func(word string) string { return word[:1] + strings.ToLower(word[1:]) })
	return strings.ToLower(name[:1]) + name[1:]
}
