package login

import (
	"regexp"
	"strings"
)

// Section holds the settings in one section of an AWS configuration file. Nested settings, such as
// those of s3, are further lines of their parent's value.
type Section map[string]string

var (
	inlineComment = regexp.MustCompile(`(^|\s)[#;].*`)
	headerSyntax  = strings.NewReplacer("\ufeff", "", "[", "", `"`, "", "'", "")
)

// ParseSections returns all sections of an AWS configuration or credentials file by their headers,
// such as "default" or "profile app".
func ParseSections(text string) map[string]Section {
	sections := map[string]Section{}
	current := Section{} // discards the lines before the first header
	setting := ""

	for _, line := range configLines(text, "") {
		switch {
		case line.header:
			header, _, _ := strings.Cut(headerSyntax.Replace(line.text), "]")
			header = strings.Join(strings.Fields(header), " ")
			if sections[header] == nil {
				sections[header] = Section{}
			}
			current = sections[header]

		case line.Name != "":
			setting = line.Name
			current[setting] = withoutComment(line.Value)

		case withoutComment(line.text) != "":
			current[setting] += "\n" + withoutComment(line.text)
		}
	}
	return sections
}

func withoutComment(line string) string {
	return strings.TrimSpace(inlineComment.ReplaceAllString(line, ""))
}
