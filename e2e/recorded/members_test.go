//go:build long

package recorded

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"time"

	"github.com/aws/smithy-go/middleware"
)

// unset is a member that is absent or has its zero value; the SDK's types do not distinguish them.
type unset struct{ zero any }

// members converts an output of the SDK to the values that encoding/json uses. It omits absent members.
func members(v reflect.Value) any {
	switch v.Kind() {
	case reflect.Pointer:
		return members(v.Elem())
	case reflect.Struct:
		if when, ok := v.Interface().(time.Time); ok {
			return when.Format(time.RFC3339)
		}
		object := map[string]any{}
		for field, value := range v.Fields() {
			if !field.IsExported() || field.Type == reflect.TypeFor[middleware.Metadata]() || absent(value) {
				continue
			}
			object[field.Name] = members(value)
		}
		return object
	case reflect.Slice:
		if bytes, ok := v.Interface().([]byte); ok {
			return base64.StdEncoding.EncodeToString(bytes)
		}
		list := []any{}
		for i := range v.Len() {
			list = append(list, members(v.Index(i)))
		}
		return list
	case reflect.Map:
		object := map[string]any{}
		for key, value := range v.Seq2() {
			object[key.String()] = members(value)
		}
		return object
	case reflect.Bool:
		if !v.Bool() {
			return unset{false}
		}
		return true
	case reflect.Int32, reflect.Int64:
		if v.Int() == 0 {
			return unset{0.0}
		}
		return float64(v.Int())
	default:
		return v.String()
	}
}

// absent reports whether the answer had no such member. An empty string that is no pointer is an absent enumeration value.
func absent(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return v.IsNil()
	case reflect.String:
		return v.Len() == 0
	default:
		return false
	}
}

// document decodes a policy document, which IAM sends with URL encoding.
func document(text string) (object map[string]any, ok bool) {
	plain, err := url.QueryUnescape(text)
	return object, err == nil && json.Unmarshal([]byte(plain), &object) == nil
}

// compareMembers returns a line for each difference below path.
func compareMembers(path string, want, got any) (lines []string) {
	if zero, ok := got.(unset); ok {
		got = zero.zero
	}
	switch w := want.(type) {
	case map[string]any:
		g, ok := got.(map[string]any)
		if text, encoded := got.(string); encoded {
			g, ok = document(text)
		}
		if !ok {
			break
		}
		for _, name := range slices.Sorted(maps.Keys(w)) {
			if _, has := g[name]; !has {
				lines = append(lines, fmt.Sprintf("\n%s.%s is missing", path, name))
				continue
			}
			lines = append(lines, compareMembers(path+"."+name, w[name], g[name])...)
		}
		for _, name := range slices.Sorted(maps.Keys(g)) {
			_, zero := g[name].(unset)
			if _, has := w[name]; !has && !zero {
				lines = append(lines, fmt.Sprintf("\n%s.%s is %v, but AWS has no such member", path, name, g[name]))
			}
		}
		return lines
	case []any:
		g, ok := got.([]any)
		if !ok || len(g) != len(w) {
			break
		}
		for i := range w {
			lines = append(lines, compareMembers(fmt.Sprintf("%s[%d]", path, i), w[i], g[i])...)
		}
		return lines
	case string:
		if g, ok := got.(string); w == "…" || ok && fits(w, g) {
			return nil
		}
	default:
		if want == got {
			return nil
		}
	}
	return []string{fmt.Sprintf("\n%s is %v instead of %v", path, got, want)}
}
