package keywardtest

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

// Block is a fenced block of a documentation page.
type Block struct {
	Text  string
	Typed string // input for the prompts of its commands, one line each
}

var (
	marker = regexp.MustCompile(`^<!-- test: ([a-z-]+) -->$`)
	typing = regexp.MustCompile(`^<!-- types: (.+) -->$`)
)

// Blocks returns the blocks of a documentation page between the marker `<!-- test: NAME -->` and the next marker. language is
// the blocks' info string, such as "sh".
func Blocks(t testing.TB, page, name, language string) (all []Block) {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	var current *Block
	typed, inside := "", false
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSuffix(line, "\n")
		switch {
		case current != nil && line == "```":
			all = append(all, *current)
			current, typed = nil, ""
		case current != nil:
			current.Text += line + "\n"
		case marker.MatchString(line):
			inside = marker.FindStringSubmatch(line)[1] == name
		case inside && typing.MatchString(line):
			typed = strings.ReplaceAll(typing.FindStringSubmatch(line)[1], " ", "\n") + "\n"
		case inside && line == "```"+language:
			current = &Block{Typed: typed}
		}
	}
	if len(all) == 0 {
		t.Fatalf("%s has no %s blocks after the marker %q", page, language, name)
	}
	return all
}

// Script joins shell blocks into one script for Installation.Shell. It leaves out the lines that load the env file, because Shell
// sets that environment.
func Script(all []Block) string {
	var b strings.Builder
	for n, one := range all {
		if one.Typed == "" {
			b.WriteString(one.Text + "\n")
			continue
		}
		// The braces let the whole block read the input without a subshell, so that its variables survive.
		end := fmt.Sprint("TYPED", n)
		b.WriteString("{\n" + one.Text + "} <<'" + end + "'\n" + one.Typed + end + "\n")
	}
	return strings.NewReplacer("source keyward-data/env\n", "", "source rehearsal/env\n", "").Replace(b.String())
}
