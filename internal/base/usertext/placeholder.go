package usertext

import (
	"bytes"
	"regexp"
)

// somePlaceholder matches the placeholders of shells, Kubernetes, Helm, Jinja, ERB and examples.
var somePlaceholder = regexp.MustCompile(
	`\$[{(]|\$[A-Z_]{3,}\b|\{\{|<%|<[\w -]+>|%[A-Z_]{4,}%|@[A-Z_]{3,}@|__[A-Z_]+__|(?i:\b(change|replace)[-_]?me\b)`)

// HasPlaceholder reports whether a setting, such as a path, seems to come from an unfilled template.
func HasPlaceholder(text string) bool { return somePlaceholder.MatchString(text) }

// secretPlaceholder is narrower than somePlaceholder, which many generated passwords would match.
var secretPlaceholder = regexp.MustCompile(`(?s)\$\{[A-Z_]{3,}[A-Z0-9_]*\}|\{\{ .+ \}\}|^(` +
	`[$#%]\{.+\}#?|\$\(.+\)|\$(env:)?[A-Za-z_]\w*|\{\{.+\}\}|<.+>|%\w+%|@\w+@|__\w+__|` +
	`(?i:((change|replace)[-_ ]?me[-_ ]?)+(please|now)?)|` +
	`(op://|ref\+\w+://|vault:|arn:aws:(secretsmanager|ssm):).+` + // references to secret managers
	`)$`)

// IsPlaceholder reports whether a secret is blank, or is a placeholder that should have been replaced
// with the secret. Binary data never is.
func IsPlaceholder(secret []byte) bool {
	text := bytes.Trim(secret, " \t\r\n\"'")
	if bytes.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' }) {
		return false
	}
	return len(text) == 0 || secretPlaceholder.Match(text)
}
