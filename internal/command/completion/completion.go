// Package completion proposes the next word of a command line, from the grammar that kong parses it with.
package completion

import (
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// Descend follows the commands in words. It returns the last one and the words after it.
func Descend(root *kong.Node, words []string) (last *kong.Node, rest []string) {
	last, rest = root, words
	for i, word := range words {
		next := slices.IndexFunc(last.Children, func(n *kong.Node) bool { return n.Name == word || slices.Contains(n.Aliases, word) })
		if next < 0 {
			continue // a flag, or its value
		}
		last, rest = last.Children[next], words[i+1:]
	}
	return last, rest
}

// Propose returns the commands, flags and values that begin with the word being typed. before contains the words before it,
// without the program's name. The result is empty if any text may follow, such as a file name.
func Propose(root *kong.Node, before []string, typed string) []string {
	prefix := ""
	if name, value, ok := strings.Cut(typed, "="); ok && strings.HasPrefix(name, "-") {
		before, typed, prefix = append(slices.Clone(before), name), value, name+"="
	}
	last, rest := Descend(root, before)
	flags := slices.Concat(last.AllFlags(true)...)
	var words, aliases []string
	if flag := awaitsValue(flags, rest); flag != nil {
		words = choices(flag.Value)
	} else {
		for _, command := range last.Children {
			if !command.Hidden {
				words = append(words, command.Name)
				aliases = append(aliases, command.Aliases...)
			}
		}
		if len(last.Positional) > 0 {
			words = append(words, choices(last.Positional[0])...)
		}
		if strings.HasPrefix(typed, "-") || len(words) == 0 {
			for _, flag := range flags {
				words = append(words, "--"+flag.Name)
				if flag.Tag.Negatable != "" {
					words = append(words, "--no-"+flag.Name)
				}
			}
		}
	}

	mismatch := func(word string) bool { return !strings.HasPrefix(word, typed) }
	words = slices.DeleteFunc(words, mismatch)
	if len(words) == 0 { // otherwise a command would be listed under both of its names
		words = slices.DeleteFunc(aliases, mismatch)
	}

	for i := range words {
		words[i] = prefix + words[i]
	}
	slices.Sort(words)
	return words
}

// awaitsValue returns the flag whose value comes next, or nil.
func awaitsValue(flags []*kong.Flag, rest []string) *kong.Flag {
	if len(rest) == 0 {
		return nil
	}
	name, isFlag := strings.CutPrefix(rest[len(rest)-1], "--")
	for _, flag := range flags {
		if isFlag && name == flag.Name && !flag.IsBool() {
			return flag
		}
	}
	return nil
}

// choices returns the values of an enumeration.
func choices(v *kong.Value) []string {
	if v.Enum == "" {
		return nil
	}
	return v.EnumSlice()
}
