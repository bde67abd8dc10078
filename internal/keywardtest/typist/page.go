package typist

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// step is an instruction of a page, with the output that the page shows.
type step struct {
	words     string // the text before the commands
	interrupt bool   // first press Ctrl-C in the other terminal
	other     bool   // use the other terminal
	commands  []string
	shown     string // may contain lines for the operator's shell
}

var (
	pressing = regexp.MustCompile(`Press Ctrl-C in the other terminal\.`)
	otherOne = regexp.MustCompile(`(?i)\b(another|the other) terminal\b`)
	marker   = regexp.MustCompile(`^<!-- test: ([a-z-]+) -->$`)
)

// read returns the steps of a page. A block of shell commands begins a step, and a block without a language that follows it
// directly is its output. Other blocks without a language are steps without commands. With a name, only the blocks between the
// marker `<!-- test: NAME -->` and the next marker count.
func read(t testing.TB, path, name string) (steps []step) {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var words, block strings.Builder
	var samples []string
	language, inBlock, counts := "", false, name == ""
	for line := range strings.Lines(string(content)) {
		text := strings.TrimSuffix(line, "\n")
		switch {
		case inBlock && text == "```":
			if counts && (language == "sh" || language == "") {
				steps = add(steps, words.String(), language, withWildcards(block.String(), samples))
			}
			inBlock, samples = false, nil
			words.Reset()
			block.Reset()
		case inBlock:
			block.WriteString(line)
		case strings.HasPrefix(text, "```"):
			language, inBlock = strings.TrimPrefix(text, "```"), true
		case varies.MatchString(text):
			samples = strings.Split(varies.FindStringSubmatch(text)[1], " | ")
		case marker.MatchString(text):
			counts = marker.FindStringSubmatch(text)[1] == name
			words.Reset()
		default:
			words.WriteString(strings.TrimSpace(text) + " ")
		}
	}
	if words := words.String(); counts && pressing.MatchString(words) {
		steps = append(steps, step{words: words, interrupt: true})
	}
	if len(steps) == 0 {
		t.Fatalf("%s has no commands", path)
	}
	return steps
}

func add(steps []step, words, language, block string) []step {
	words = strings.TrimSpace(words)
	if language == "" && words == "" && len(steps) > 0 {
		steps[len(steps)-1].shown = block
		return steps
	}
	next := step{
		words: words, interrupt: pressing.MatchString(words),
		other: otherOne.MatchString(pressing.ReplaceAllString(words, "")),
	}
	if language == "sh" {
		next.commands = strings.Split(strings.TrimSuffix(block, "\n"), "\n")
	} else {
		next.shown = block
	}
	return append(steps, next)
}
