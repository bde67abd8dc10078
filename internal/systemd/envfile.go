package systemd

import (
	"regexp"
	"strings"
)

// Environment files look like shell scripts, but systemd expands and executes nothing in them.
// See EnvironmentFile= and "Command lines" in systemd.exec(5) and systemd.service(5).

const (
	singleQuoted = `'[^']*(?:'|\z)`
	doubleQuoted = `"(?:[^"\\]|\\.)*(?:"|\z)`
	quoted       = singleQuoted + `|` + doubleQuoted
)

var (
	// statement matches a comment, or an assignment with its name, its leading quoted strings and
	// the unquoted remainder, in which quotation marks are ordinary characters.
	statement = regexp.MustCompile(`(?s)[#;][^\r\n]*|([^\s=][^=\r\n]*)=[ \t]*((?:(?:` + quoted + `)[ \t]*)*)` +
		`((?:[^\\\r\n]|\\.)*)`)
	variableName = regexp.MustCompile(`^[A-Za-z_]\w*$`)
	quotedString = regexp.MustCompile(`(?s)` + quoted)
	escape       = regexp.MustCompile(`(?s)\\(?:[\r\n]|(.))`)
	quotedEscape = regexp.MustCompile("\\\\(?:\n|([\"\\\\`$]))")
	word         = regexp.MustCompile(`(?s)(?:` + quoted + `|\\.|[^\s'"\\])+`)
	wordPart     = regexp.MustCompile(`(?s)` + quoted + `|\\.`)
)

// ParseEnvironment returns the variables of an environment file.
func ParseEnvironment(text string) map[string]string {
	variables := map[string]string{}

	for _, match := range statement.FindAllStringSubmatch(text, -1) {
		name := strings.TrimSpace(match[1])
		if !variableName.MatchString(name) {
			continue
		}

		var value strings.Builder
		for _, part := range quotedString.FindAllString(match[2], -1) {
			inner := trimQuotes(part)
			if part[0] == '"' {
				inner = quotedEscape.ReplaceAllString(inner, "$1")
			}
			value.WriteString(inner)
		}
		variables[name] = value.String() + escape.ReplaceAllString(strings.TrimRight(match[3], " \t"), "$1")
	}
	return variables
}

// SetVariable returns an environment file in which a variable has a new value. Comments and other
// assignments are preserved.
func SetVariable(text, name, value string) string {
	assignment := name + "=" + quote(value)

	var last []int
	for _, match := range statement.FindAllStringSubmatchIndex(text, -1) {
		if match[2] >= 0 && strings.TrimSpace(text[match[2]:match[3]]) == name {
			last = match
		}
	}
	if last != nil {
		return text[:last[0]] + assignment + text[last[1]:]
	}

	if text != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	return text + assignment + "\n"
}

// UnsetVariable returns an environment file without any assignment to a variable.
func UnsetVariable(text, name string) string {
	return statement.ReplaceAllStringFunc(text, func(match string) string {
		if _, assigns := ParseEnvironment(match)[name]; assigns {
			return ""
		}
		return match
	})
}

// SplitWords splits a value into arguments, as systemd does for $NAME in a command line.
func SplitWords(value string) []string {
	words := word.FindAllString(value, -1)
	for i := range words {
		words[i] = wordPart.ReplaceAllStringFunc(words[i], func(part string) string {
			if part[0] != '\\' {
				part = trimQuotes(part)
			}
			return escape.ReplaceAllString(part, "$1")
		})
	}
	return words
}

// JoinWords is the inverse of SplitWords.
func JoinWords(words []string) string {
	var parts []string
	for _, w := range words {
		if w == "" || strings.ContainsAny(w, " \t\r\n'\"\\") {
			w = quote(w)
		}
		parts = append(parts, w)
	}
	return strings.Join(parts, " ")
}

func quote(text string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`").Replace(text) + `"`
}

func trimQuotes(text string) string { return strings.TrimSuffix(text[1:], text[:1]) }
