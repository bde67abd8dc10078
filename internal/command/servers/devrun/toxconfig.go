package devrun

import (
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pelletier/go-toml/v2"

	"keyward/internal/command/login"
)

// toxFiles are in the order in which tox tries them (tox/config/source/discover.py).
var toxFiles = []string{"tox.ini", "setup.cfg", "pyproject.toml", "tox.toml"}

// toxBases maps the prefix of an environment's section to the section that it inherits from, for
// INI files, pyproject.toml and tox.toml.
var toxBases = map[string]string{
	"testenv:":      "testenv",
	"tool.tox.env.": "tool.tox.env_run_base",
	"env.":          "env_run_base",
}

// toxKeys are the spellings of the setting. The last one that a section has takes precedence.
var toxKeys = []string{"passenv", "pass_env"}

var (
	toxReference   = regexp.MustCompile(`\{\[([^\]]+)\]pass_?env\}`)
	toxFactors     = regexp.MustCompile(`\{([^{}]*)\}`)
	toxRange       = regexp.MustCompile(`^(\d{1,3})-(\d{1,3})$`)
	toxOwnOverride = regexp.MustCompile(`^[^=]*\.pass_?env\+?=`)
)

// toxConfig has the sections of a configuration file, by name.
type toxConfig map[string]toxSection

// toxSection describes which variables a section passes on.
type toxSection struct {
	key        string // pass_env or passenv, or empty if the section has neither
	onlyLine   string // the key's value, unless it has several lines
	referenced bool   // another section includes the value
	hasBase    bool   // it names the sections that it inherits from
}

// findToxConfig reads the file that tox would use in dir. It returns nil if there is none.
func findToxConfig(dir string) toxConfig {
	for {
		for _, name := range toxFiles {
			config := readToxConfig(filepath.Join(dir, name))
			if slices.ContainsFunc(slices.Collect(maps.Keys(config)), isToxEnvironment) {
				return config
			}
		}

		parent := filepath.Dir(dir)
		if parent == dir {
			return nil
		}
		dir = parent
	}
}

// readToxConfig ignores invalid TOML, which tox itself reports.
func readToxConfig(path string) toxConfig {
	config := toxConfig{}
	text := readText(path)
	if filepath.Ext(path) != ".toml" {
		config.addINI(text)
		return config
	}

	var root map[string]any
	if toml.Unmarshal([]byte(text), &root) != nil {
		return nil
	}

	prefix := ""
	if filepath.Base(path) == "pyproject.toml" {
		prefix = "tool.tox."
		root = table(table(root["tool"])["tox"])
		legacy, _ := root["legacy_tox_ini"].(string)
		config.addINI(legacy)
	}

	config.addTables(prefix, root)
	config.addTables(prefix+"env.", table(root["env"]))
	config.addTables(prefix+"env_base.", table(root["env_base"]))
	return config
}

// addINI adds the sections of an INI file. tox and the AWS CLI both use Python's configparser.
func (c toxConfig) addINI(text string) {
	for header, settings := range login.ParseSections(text) {
		section := newToxSection(settings)
		if list := settings[section.key]; !strings.Contains(list, "\n") {
			section.onlyLine = list
		}

		for _, name := range expandFactors(strings.ReplaceAll(header, " ", "")) {
			if c[name].key == "" { // several headers can stand for the same name
				c[name] = section
			}
		}
	}

	for _, reference := range toxReference.FindAllStringSubmatch(text, -1) {
		if section, ok := c[reference[1]]; ok {
			section.referenced = true
			c[reference[1]] = section
		}
	}
}

// addTables adds the TOML tables that are directly in parent.
func (c toxConfig) addTables(prefix string, parent map[string]any) {
	for name, value := range parent {
		if settings, ok := value.(map[string]any); ok {
			c[prefix+name] = newToxSection(settings)
		}
	}
}

// table returns nil unless value is a TOML table.
func table(value any) map[string]any {
	settings, _ := value.(map[string]any)
	return settings
}

func newToxSection[V any](settings map[string]V) toxSection {
	var section toxSection
	_, section.hasBase = settings["base"]
	for _, key := range toxKeys {
		if _, ok := settings[key]; ok {
			section.key = key
		}
	}
	return section
}

// inherits reports whether an environment gets its list from a section that can be overridden.
func (c toxConfig) inherits(environment string) bool {
	if c[environment].hasBase {
		return slices.ContainsFunc(slices.Collect(maps.Values(c)), func(s toxSection) bool { return s.key != "" })
	}

	_, ok := c[toxBase(environment)]
	return ok
}

// expandFactors returns the names that a header such as testenv:py3{11-13}-{unit,aws} stands for.
func expandFactors(header string) []string {
	match := toxFactors.FindStringSubmatchIndex(header)
	if match == nil {
		return []string{header}
	}

	var names []string
	for factor := range strings.SplitSeq(header[match[2]:match[3]], ",") {
		for _, value := range expandRange(factor) {
			names = append(names, expandFactors(header[:match[0]]+value+header[match[1]:])...)
		}
	}
	return names
}

func expandRange(factor string) []string {
	bounds := toxRange.FindStringSubmatch(factor)
	if bounds == nil {
		return []string{factor}
	}

	first, _ := strconv.Atoi(bounds[1]) // both have at most three digits
	last, _ := strconv.Atoi(bounds[2])

	var values []string
	for n := min(first, last); n <= max(first, last); n++ {
		values = append(values, strconv.Itoa(n))
	}
	return values
}

// toxBase returns the section that an environment inherits from, or "" for any other section.
func toxBase(section string) string {
	for prefix, base := range toxBases {
		if strings.HasPrefix(section, prefix) {
			return base
		}
	}
	return ""
}

func isToxEnvironment(section string) bool {
	return toxBase(section) != "" || slices.Contains(slices.Collect(maps.Values(toxBases)), section)
}
