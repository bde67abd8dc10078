package lastcopy

import (
	"fmt"
	"strings"
	"testing"
)

const team = "444455556666"

// copiesOf takes words such as "a3": the backing key "a" with the Quality 3. "A" is a substitute for
// "a", "x" is "a" in another account, and "?" is a cluster backup without a manifest.
func copiesOf(text string) Copies {
	if text == "unreadable" {
		return nil
	}

	copies := make(Copies)
	for word := range strings.FieldsSeq(text) {
		name := word[:1]
		m := Material{BackingKey: BackingKey{team, strings.ToLower(name)}, Hash: name}
		switch name {
		case "x":
			m = Material{BackingKey: BackingKey{"777788889999", "a"}, Hash: "a"}
		case "?":
			m = Material{BackingKey: BackingKey{Account: team}, Unlisted: "backup-1"}
		}
		copies[m] = Quality(word[1] - '0')
	}
	return copies
}

func TestSelect(t *testing.T) {
	// The keys "a" and "b" exist. Files are sorted newest first, and "!" marks those that are not
	// sound. want has the keys for which each file stays.
	for name, c := range map[string]struct {
		newest string
		files  []string
		want   string
	}{
		"nothing is lost":          {"a3 b3", []string{"a3 b3", "!a3"}, "- -"},
		"a deleted key":            {"a3 b3", []string{"a3 b3 c3"}, "-"},
		"the only copy":            {"b3", []string{"b3", "a3 b3"}, "- a"},
		"the newest of two copies": {"b3", []string{"a3", "a3"}, "a -"},
		"two lost keys":            {"", []string{"b3", "a3 b3", "a3"}, "b a -"},
		"no file has a copy":       {"b3", []string{"b3", "!b3"}, "- -"},

		"the last file in which the key works": {"a2 b3", []string{"a2", "a3", "a3"}, "- a -"},
		"the cluster backup stays":             {"a2 b3", []string{"a2", "a1"}, "- -"},
		"the cluster backup was deleted":       {"a1 b3", []string{"a1", "a2"}, "- a"},
		"the cluster backup has expired":       {"b3", []string{"a1", "a1"}, "a -"},
		"a substitute with the same ID":        {"A3 b3", []string{"A3", "a3"}, "- a"},
		"the same ID in another account":       {"x3 b3", []string{"x3", "a3"}, "- a"},

		"only failed files have it":       {"b3", []string{"!b3", "!a3", "!a3"}, "- a -"},
		"a failed file replaces no other": {"b3", []string{"!a3", "a3"}, "- a"},
		"a failed file is better":         {"b3", []string{"!a3", "a1"}, "a a"},

		"unreadable, and nothing is lost":  {"a3 b3", []string{"unreadable"}, "-"},
		"unreadable, and a key is lost":    {"a2 b3", []string{"unreadable", "a3"}, "a a"},
		"no manifest, and nothing is lost": {"a3 b3", []string{"?2"}, "-"},
		"no manifest, and a key is lost":   {"b3", []string{"?2", "?2"}, "a -"},
		"no manifest in any file":          {"?2 b3", []string{"?2", "?2"}, "- -"},
	} {
		newest := Inventory{Copies: copiesOf(c.newest)}
		for _, id := range []string{"a", "b"} {
			newest.Keys = append(newest.Keys, Key{BackingKey: BackingKey{team, id}, ARN: id})
		}

		var files []File
		for n, text := range c.files {
			text, failed := strings.CutPrefix(text, "!")
			files = append(files, File{Path: fmt.Sprint(n), Sound: !failed, Copies: copiesOf(text)})
		}

		kept := Select(newest, files)
		var got []string
		for _, f := range files {
			keys := "-"
			for _, k := range kept[f.Path] {
				keys = strings.TrimPrefix(keys, "-") + k.ARN
			}
			got = append(got, keys)
		}

		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}
