package settings

import (
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"keyward/internal/base/usertext"
)

// File is a YAML file whose keys are the names of flags. Edits preserve its comments. Errors never
// quote the file, which may contain a password.
type File struct {
	Path    string
	Text    []byte   // as it was read
	Changed []string // the names of the settings that were edited since

	mapping yaml.Node
}

// NewFile returns a file without settings.
func NewFile(path, comment string) *File {
	return &File{Path: path, mapping: yaml.Node{Kind: yaml.MappingNode, HeadComment: comment}}
}

// ReadFile reads and parses a file.
func ReadFile(path string) (*File, error) {
	saved, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return ParseFile(path, saved)
}

// ParseFile merges all YAML documents in a file's content.
func ParseFile(path string, saved []byte) (*File, error) {
	text, err := usertext.Decode(saved)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	f := NewFile(path, "")
	f.Text = saved
	decoder := yaml.NewDecoder(strings.NewReader(usertext.Plain(string(text))))
	for {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return f, nil
		}
		if err != nil {
			return nil, fmt.Errorf("%s:%d: invalid YAML: indent with spaces, "+
				"and quote values that contain special characters", path, lineOf(err))
		}

		root := document.Content[0]
		if root.Kind != yaml.MappingNode && root.ShortTag() != "!!null" {
			return nil, fmt.Errorf("%s: write each setting as NAME: VALUE", f.Location(root))
		}
		f.mapping.HeadComment = strings.TrimSpace(f.mapping.HeadComment + "\n" + document.HeadComment)
		f.mapping.FootComment = strings.TrimSpace(f.mapping.FootComment + "\n" + document.FootComment)
		f.mapping.Content = append(f.mapping.Content, root.Content...)
	}
}

func lineOf(err error) int {
	if at, ok := errors.AsType[*yaml.LoadError](err); ok {
		return max(at.Mark.Line, at.ContextMark.Line, 1)
	}
	return 1
}

// Location returns FILE:LINE.
func (f *File) Location(node *yaml.Node) string { return fmt.Sprintf("%s:%d", f.Path, node.Line) }

// All yields the keys and their values.
func (f *File) All() iter.Seq2[*yaml.Node, *yaml.Node] {
	return func(yield func(key, value *yaml.Node) bool) {
		for pair := range slices.Chunk(f.mapping.Content, 2) {
			if !yield(pair[0], pair[1]) {
				return
			}
		}
	}
}

func (f *File) find(name string) (key, value *yaml.Node) {
	if f == nil {
		return nil, nil
	}
	for key, value := range f.All() {
		if key.Value == name {
			return key, value
		}
	}
	return nil, nil
}

// Values returns the Texts of a setting, or nil.
func (f *File) Values(name string) []string {
	if _, value := f.find(name); value != nil {
		return Texts(value)
	}
	return nil
}

// Texts returns a value as it would be typed, with a text for each repetition of the flag. It
// ignores the types of YAML, in which the account 012345678901 is a number.
func Texts(value *yaml.Node) (texts []string) {
	switch value.Kind {
	case yaml.ScalarNode:
		return []string{value.Value}
	case yaml.MappingNode:
		for pair := range slices.Chunk(value.Content, 2) {
			texts = append(texts, pair[0].Value+"="+pair[1].Value)
		}
	default:
		for _, item := range value.Content {
			texts = append(texts, item.Value)
		}
	}
	return texts
}

// SetNode adds or replaces a setting.
func (f *File) SetNode(name string, value *yaml.Node) {
	if slices.Equal(f.Values(name), Texts(value)) {
		return
	}
	f.noteChange(name)

	if _, old := f.find(name); old != nil {
		value.LineComment = old.LineComment
		*old = *value
		return
	}
	f.mapping.Content = append(f.mapping.Content, scalar(name), value)
}

// Set is like SetNode, for a single value or a list.
func (f *File) Set(name string, values ...string) {
	node := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	for _, value := range values {
		node.Content = append(node.Content, scalar(value))
	}

	if len(values) == 1 {
		node = node.Content[0]
	}
	f.SetNode(name, node)
}

// Remove removes a setting if it is present.
func (f *File) Remove(name string) {
	if key, _ := f.find(name); key != nil {
		i := slices.Index(f.mapping.Content, key)
		f.mapping.Content = slices.Delete(f.mapping.Content, i, i+2)
		f.noteChange(name)
	}
}

func (f *File) noteChange(name string) {
	if !slices.Contains(f.Changed, name) {
		f.Changed = append(f.Changed, name)
	}
}

// Marshal returns the content with all edits.
func (f *File) Marshal() ([]byte, error) {
	if len(f.mapping.Content) == 0 { // "{}" would make appended lines invalid
		return []byte("# " + f.mapping.HeadComment + "\n"), nil
	}
	return yaml.Marshal(&f.mapping)
}

func scalar(text string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Value: text} }
