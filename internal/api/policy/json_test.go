package policy

import (
	"strings"
	"testing"
)

// Versions of encoding/json differ in their offsets and wording.
func TestWhyNotJSON(t *testing.T) {
	for _, tt := range []struct {
		name, document, prefix string
		odd                    bool
	}{
		{"empty", "", "line 1: unexpected end", false},
		{"a comma too many", "[1,\n]", "line 2: invalid character ']'", false},
		{"two bytes", "{\n\u00a0}", "line 2 has a no-break space", true},
		{"three bytes", "{\n“a”: 1}", "line 2 has the character “", true},
		{"the last character", "{}\n\u200b", "line 2 has the invisible character U+200B", true},
		{"Windows-1252", "{\n\xa0}", "line 2: invalid character", false},
		{"truncated in a string", "{\n\"café", "line 2: unexpected end", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			why, odd := WhyNotJSON([]byte(tt.document))
			if !strings.HasPrefix(why, tt.prefix) || odd != tt.odd {
				t.Errorf("got %q, %v; want %q…, %v", why, odd, tt.prefix, tt.odd)
			}
		})
	}
}
