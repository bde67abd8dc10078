package seed

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"keyward/internal/api/policy"
	"keyward/internal/base/secret"
	"keyward/internal/base/usertext"
)

// Read reads a seed file, and logs warnings about it. The error is a *Mistakes if the file can be read and is wrong.
func Read(path string, log *slog.Logger) (_ *File, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("reading the seed file: %w", err)
	}
	defer func() { _ = f.Close() }() // only read
	text, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err != nil {
		return nil, fmt.Errorf("reading the seed file: %w", err)
	}
	defer clear(text)
	if len(text) > maxFile {
		return nil, fmt.Errorf("%s: %w", path, errTooLong)
	}
	seeds, err := Parse(path, text)
	if err != nil {
		return nil, err
	}
	for _, w := range seeds.warnings {
		log.Warn(w.Text, "file", path, "line", w.Line)
	}
	return seeds, nil
}

// Parse reads the text of a seed file in YAML or JSON. It returns all mistakes, as a *Mistakes.
func Parse(path string, text []byte) (*File, error) {
	d := decoder{found: Mistakes{Path: path}, room: maxRepeated}
	decoded, err := usertext.Decode(text)
	if err != nil {
		d.note(mistake(1, "the file cannot be read: %v", err))
		return nil, d.found.or()
	}
	root, wrong := onlyDocument(string(decoded))
	if wrong.Text != "" {
		d.note(wrong)
		return nil, d.found.or()
	}
	var f File
	if len(root.Content) == 0 {
		d.note(mistake(1, "the file is empty; write users, roles, keyStores, keys or guardrails"))
	} else if d.allow(&root, map[*yaml.Node]bool{}) {
		d.file(root.Content[0], &f)
	} else {
		d.room = -1
	}
	if d.room < 0 {
		d.found.All = []Mistake{mistake(1, "the file is too long: its aliases (*name) repeat more than %d MiB of values; remove some of them", maxRepeated>>20)}
		return nil, d.found.or()
	}
	f.warnings = d.warnings
	d.found.All = append(d.found.All, f.check()...)
	return &f, d.found.or()
}

// onlyDocument returns the only document in a text of JSON or YAML, or the mistake that prevents it.
func onlyDocument(text string) (root yaml.Node, _ Mistake) {
	if !json.Valid([]byte(text)) { // the texts in valid JSON keep their no-break spaces
		text = usertext.Plain(text)
	}
	if json.Valid([]byte(text)) {
		return jsonDocument(text)
	}
	all := yaml.NewDecoder(strings.NewReader(text))
	if err := all.Decode(&root); errors.Is(err, io.EOF) {
		return root, Mistake{}
	} else if err != nil {
		return root, syntaxMistake(text, err)
	}
	var second yaml.Node
	if err := all.Decode(&second); errors.Is(err, io.EOF) {
		return root, Mistake{}
	} else if err != nil {
		return root, syntaxMistake(text, err)
	}
	return root, mistake(second.Line, `a seed file is one YAML document; remove this line "---", and write each of users, roles, keyStores and keys once`)
}

// beginsAsJSON matches a text that is meant as JSON, perhaps with the comments of JavaScript.
var beginsAsJSON = regexp.MustCompile(`^\s*(\{\s*"|\{?\s*/[/*])`)

// syntaxMistake returns the first mistake of a text that is not YAML.
func syntaxMistake(text string, err error) Mistake {
	line, why := 1, err.Error()
	if at, ok := errors.AsType[*yaml.LoadError](err); ok {
		line, why = cmp.Or(at.Mark.Line, at.ContextMark.Line, 1), at.Message
	}
	if all := strings.Split(text, "\n"); line <= len(all) {
		switch begin := strings.TrimLeft(all[line-1], " "); {
		case strings.HasPrefix(begin, "\t"):
			return mistake(line, "this line begins with a tab, which YAML does not allow; indent with spaces")
		case strings.HasPrefix(begin, "```"):
			return mistake(line, "this line begins with ``` from a Markdown page; remove the line")
		}
	}
	if at, ok := errors.AsType[*json.SyntaxError](json.Unmarshal([]byte(text), new(any))); ok && beginsAsJSON.MatchString(text) {
		return mistake(1+strings.Count(text[:at.Offset-1], "\n"), "this is not JSON: %v", at)
	}
	return mistake(line, "this is not YAML: %s; indent with spaces, and quote strings that contain special characters", why)
}

const (
	// maxRepeated limits the bytes of the values that aliases repeat.
	maxRepeated = 8 * maxFile
	// valueSize is added for each value: an empty one needs memory, too.
	valueSize = 128
)

// decoder turns YAML into the types of this package and collects mistakes.
type decoder struct {
	found    Mistakes
	warnings []Mistake
	room     int  // bytes of values that may still be decoded
	lenient  bool // unknown and empty fields are ignored, as local-kms does
}

// allow adds room for decoding n and its children once. It returns false if a value contains an alias of itself. open has the values
// around n.
func (d *decoder) allow(n *yaml.Node, open map[*yaml.Node]bool) bool {
	d.room += valueSize + len(n.Value)
	open[n] = true
	defer delete(open, n)
	return !open[n.Alias] && !slices.ContainsFunc(n.Content, func(child *yaml.Node) bool { return !d.allow(child, open) })
}

// fits takes room for n, but not for its children. It returns false once the file is too long, which Parse reports.
func (d *decoder) fits(n *yaml.Node) bool {
	d.room -= valueSize + len(n.Value)
	return d.room >= 0
}

func (d *decoder) note(m Mistake) { d.found.All = append(d.found.All, m) }

// field describes a field of a struct, or of the file.
type field struct {
	name, pattern, form, help string
	required, mayBeEmpty      bool
	min, max                  int
	index                     int
}

// fieldsOf returns the fields of a struct that a file can have.
func fieldsOf(t reflect.Type) (all []field) {
	for i := range t.NumField() {
		tag := t.Field(i).Tag
		name, option, _ := strings.Cut(tag.Get("seed"), ",")
		if name == "" {
			continue
		}
		f := field{name: name, required: option == "required", mayBeEmpty: option == "empty", index: i, pattern: tag.Get("pattern"), form: tag.Get("form"), help: tag.Get("help")}
		f.min, _ = strconv.Atoi(tag.Get("min"))
		f.max, _ = strconv.Atoi(tag.Get("max"))
		all = append(all, f)
	}
	return all
}

// value decodes n into to.
func (d *decoder) value(n *yaml.Node, to reflect.Value, f field) {
	if n = resolved(n); !d.fits(n) {
		return
	}
	if n.Tag == "!!null" && (!f.mayBeEmpty || to.Kind() == reflect.Map) {
		d.note(mistake(n.Line, "%s: it is empty; write %s, or remove it", f.name, f.instead(to.Kind())))
		return
	}
	switch to.Interface().(type) {
	case Document:
		d.document(n, to, f)
		return
	case secret.Bytes:
		if text, ok := d.text(n, f); ok {
			to.Set(reflect.ValueOf(secret.FromString(text)))
		}
		return
	}
	switch to.Kind() {
	case reflect.Struct:
		d.object(n, to, f)
	case reflect.Slice:
		d.list(n, to, f)
	case reflect.Map:
		d.texts(n, to, f)
	case reflect.Pointer:
		to.Set(reflect.New(to.Type().Elem()))
		d.value(n, to.Elem(), f)
	default:
		d.scalar(n, to, f)
	}
}

// instead returns what to write for a field without a value. An empty list or object removes aliases, tags or policies, so a missing
// value is not taken for one.
func (f field) instead(kind reflect.Kind) string {
	switch kind {
	case reflect.Slice:
		return "[] for none"
	case reflect.Map:
		return "{} for none"
	default:
		return cmp.Or(f.form, "a value")
	}
}

func (d *decoder) scalar(n *yaml.Node, to reflect.Value, f field) {
	switch to.Kind() {
	case reflect.Bool:
		switch strings.ToLower(strings.TrimSpace(n.Value)) { // as in YAML 1.1, which most people know
		case "true", "yes", "on":
			to.SetBool(true)
		case "false", "no", "off":
		default:
			d.note(mistake(n.Line, "%s: write true or false", f.name))
		}
	case reflect.Int:
		number, err := strconv.Atoi(strings.TrimSuffix(strings.TrimSpace(n.Value), ".0")) // programs write 365.0
		if n.Kind != yaml.ScalarNode || err != nil || number < f.min || number > f.max {
			d.note(mistake(n.Line, "%s: write a number from %d to %d", f.name, f.min, f.max))
		}
		to.SetInt(int64(number))
	default:
		text, ok := d.text(n, f)
		if ok && !isChoice(to.Type(), text) {
			d.note(mistake(n.Line, "%s: %q does not exist; write %s", f.name, text, oneOf(choicesOf(to.Type()))))
		}
		to.SetString(text)
	}
}

// text returns a scalar that fits f.
func (d *decoder) text(n *yaml.Node, f field) (string, bool) {
	if n.Kind != yaml.ScalarNode {
		d.note(mistake(n.Line, "%s: write %s", f.name, cmp.Or(f.form, "a text")))
		return "", false
	}
	if n.Tag == "!!null" { // value has checked that the field may be empty
		return "", true
	}
	text := n.Value
	d.warnOfQuotes(n, f.name)
	switch {
	case f.name == "secret": // may begin with a quotation mark
		text = string(usertext.Secret([]byte(text)))
	case f.pattern != "": // all others may have spaces and several lines
		var err error
		if text, err = usertext.Value(text); err != nil {
			d.note(mistake(n.Line, "%s: %v", f.name, err))
			return "", false
		}
	}
	long := f.max > 0 && utf8.RuneCountInString(text) > f.max
	if long || f.pattern != "" && !regexp.MustCompile("^("+f.pattern+")$").MatchString(text) {
		d.note(mistake(n.Line, "%s: %s is not valid; write %s", f.name, f.shown(text), f.form))
		return "", false
	}
	return text, true
}

// betweenCurly matches a text between two quotation marks that word processors and web pages make, but not “one” and “another”.
var betweenCurly = regexp.MustCompile(`^([“”„‘’‚])[^“”„]*([“”‘’])$`)

// warnOfQuotes warns of a value or name in such quotation marks. YAML takes them for a part of the text, which may be meant.
func (d *decoder) warnOfQuotes(n *yaml.Node, name string) {
	marks := betweenCurly.FindStringSubmatch(n.Value)
	if n.Kind == yaml.ScalarNode && n.Style == 0 && marks != nil {
		d.warnings = append(d.warnings, mistake(n.Line, "%s: the quotation marks %s and %s are part of the value; "+
			"replace them with straight ones: \", or write '%s…%s' if they are intentional",
			name, marks[1], marks[2], marks[1], marks[2]))
	}
}

// shown returns a value for a message, unless it is secret or long.
func (f field) shown(value string) string {
	if f.name == "secret" || f.name == "material" || len(value) > 100 {
		return "this text"
	}
	return strconv.Quote(value)
}

func (d *decoder) list(n *yaml.Node, to reflect.Value, f field) {
	if n.Kind != yaml.SequenceNode && n.Tag != "!!null" {
		d.note(mistake(n.Line, "%s: write a list, whose items begin with \"- \"", f.name))
		return
	}
	all := reflect.MakeSlice(to.Type(), len(n.Content), len(n.Content))
	f.mayBeEmpty = false // applies to the list, not to its items
	for i, item := range n.Content {
		d.value(item, all.Index(i), f)
	}
	to.Set(all)
}

// texts decodes an object with any names.
func (d *decoder) texts(n *yaml.Node, to reflect.Value, f field) {
	all := map[string]string{}
	for _, p := range d.pairs(n, f) {
		if !d.fits(p.value) {
			return
		}
		if text, ok := d.text(p.value, field{name: f.name + "." + p.key.Value, max: f.max, form: f.form}); ok {
			all[p.key.Value] = text
		}
	}
	to.Set(reflect.ValueOf(all))
}

func (d *decoder) object(n *yaml.Node, to reflect.Value, f field) {
	known := fieldsOf(to.Type())
	at := lines{"": n.Line}
	before := len(d.found.All)
	for _, p := range d.pairs(n, f) {
		i := slices.IndexFunc(known, func(k field) bool { return k.name == p.key.Value })
		switch {
		case d.lenient && p.value.Tag == "!!null":
		case d.lenient && i < 0:
			d.warnings = append(d.warnings, mistake(p.key.Line, "%s: keyward ignores the field %q in local-kms files", f.name, p.key.Value))
		case i < 0:
			d.note(mistake(p.key.Line, "%s has no field %q; write %s", f.name, p.key.Value, nearest(p.key.Value, known)))
		default:
			at[p.key.Value] = p.key.Line
			d.value(p.value, to.Field(known[i].index), known[i])
		}
	}
	for _, k := range known {
		if k.required && at[k.name] == 0 && n.Kind == yaml.MappingNode {
			d.note(mistake(n.Line, "%s: %s is missing; write %s: and %s", f.name, k.name, k.name, k.form))
		}
	}
	to.Addr().Interface().(interface{ put(lines, bool) }).put(at, len(d.found.All) > before)
}

type pair struct{ key, value *yaml.Node }

// pairs returns the members of an object. Those of merged objects ("<<: *anchor") come first and only if the object lacks them.
func (d *decoder) pairs(n *yaml.Node, f field) (all []pair) {
	if n.Kind != yaml.MappingNode {
		d.note(mistake(n.Line, "%s: write an object, with a line \"name: value\" for each field", f.name))
		return nil
	}
	var merged []pair
	seen := map[string]int{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], resolved(n.Content[i+1])
		if !d.fits(key) {
			return nil
		}
		if first := seen[key.Value]; first > 0 {
			d.note(mistake(key.Line, "%s has %q twice; remove this one or the one on line %d", f.name, key.Value, first))
			continue
		}
		seen[key.Value] = key.Line
		d.warnOfQuotes(key, key.Value)
		if key.Tag != "!!merge" {
			all = append(all, pair{key, value})
		} else {
			merged = d.pairs(value, f)
		}
	}
	merged = slices.DeleteFunc(merged, func(p pair) bool { return seen[p.key.Value] > 0 })
	return append(merged, all...)
}

func resolved(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// document decodes a policy: an object, or a text with JSON.
func (d *decoder) document(n *yaml.Node, to reflect.Value, f field) {
	var text bytes.Buffer
	switch {
	case n.Kind == yaml.MappingNode:
		d.json(&text, n, f)
	case n.Kind != yaml.ScalarNode || !strings.HasPrefix(strings.TrimSpace(n.Value), "{"):
		d.note(mistake(n.Line, "%s: write an object with Version and Statement, or its JSON as a string", f.name))
	default:
		text.WriteString(usertext.Plain(n.Value))
		if why, _ := policy.WhyNotJSON(text.Bytes()); why != "" {
			d.note(mistake(n.Line, "%s: this text is not JSON: %s", f.name, why))
		}
	}
	to.SetString(text.String())
}

// json writes n as JSON. Other values than true and false become texts as they are written, because policies have texts: account IDs may
// begin with zeros, and True is the value of a tag "True".
func (d *decoder) json(out *bytes.Buffer, n *yaml.Node, f field) {
	if n = resolved(n); !d.fits(n) {
		return
	}
	d.warnOfQuotes(n, f.name)
	switch {
	case n.Kind == yaml.MappingNode:
		out.WriteByte('{')
		for i, p := range d.pairs(n, f) {
			if i > 0 {
				out.WriteByte(',')
			}
			out.WriteString(quote(p.key.Value) + ":")
			d.json(out, p.value, f)
		}
		out.WriteByte('}')
	case n.Kind == yaml.SequenceNode:
		out.WriteByte('[')
		for i, item := range n.Content {
			if i > 0 {
				out.WriteByte(',')
			}
			d.json(out, item, f)
		}
		out.WriteByte(']')
	case n.Tag == "!!bool" && (n.Value == "true" || n.Value == "false"):
		out.WriteString(n.Value)
	default:
		out.WriteString(quote(n.Value))
	}
}

func quote(s string) string {
	text, _ := json.Marshal(s) // a string has JSON
	return string(text)
}
