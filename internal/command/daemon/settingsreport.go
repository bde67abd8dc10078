package daemon

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"text/tabwriter"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/settings"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/installation"
	"keyward/internal/storage/postgres"
)

const hiddenValue = "(hidden)"

// Redacted returns the values without secrets.
func Redacted(s settings.Setting) (values []string) {
	for _, value := range s.Values {
		switch name := s.Name; {
		case name == "database":
			value = postgres.Redact(value)
		case name == "seal" && installation.CheckSealURI(value) != nil:
			value = hiddenValue
		case s.Is(settings.SecretFile) && !cli.Exists(value) && !strings.HasSuffix(value, ".key"):
			value = hiddenValue
		case strings.Contains(value, "://"):
			value = withoutUserinfo(value)
		}
		values = append(values, value)
	}
	return values
}

func withoutUserinfo(text string) string {
	parsed, err := url.Parse(text)
	if err != nil {
		return hiddenValue
	}
	parsed.User = nil
	return parsed.String()
}

// reportedSetting is a row in the output of --check.
type reportedSetting struct {
	Name     string
	Values   []string
	Source   settings.Source
	Location string
}

// Report prints the result of --check. It returns invalid, which is the result of the validation.
func (c *Configuration) Report(env cli.Env, invalid error) error {
	var rows []reportedSetting
	table := tabwriter.NewWriter(env.Stdout, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(table, "SETTING\tSOURCE\tVALUE") // Flush returns the error

	for _, name := range slices.Sorted(maps.Keys(c.Effective)) {
		s := c.Effective[name]
		values := Redacted(s)
		rows = append(rows, reportedSetting{name, values, s.Source, s.Location})

		text := cmp.Or(strings.Join(values, ", "), "-")
		absent := cli.FlagNamed(c.Flags, name).Tag.Get("absent")
		if absent != "" && (s.Source == settings.FromDefault || len(values) == 0) {
			text = "(" + absent + ")"
		}
		_, _ = fmt.Fprintf(table, "%s\t%s\t%s\n", name, terminal.Visible(s.Origin()), terminal.Visible(text))

		if variable := rootkey.PassphraseVariable; name == "seal" && env.Getenv(variable) != "" {
			rows = append(rows, reportedSetting{"seal-passphrase", []string{hiddenValue}, settings.FromEnvironment, variable})
			_, _ = fmt.Fprintf(table, "seal-passphrase\t%s\t%s\n", variable, hiddenValue)
		}
	}

	if mistake := c.Mistake(); mistake != nil && invalid == nil { // the validation has logged it
		c.Warnf("%v", mistake)
	}
	env.Record(cli.Object{"valid": invalid == nil, "settings": rows, "warnings": c.warnings})
	if err := cmp.Or(table.Flush(), invalid); err != nil {
		return err
	}
	_, err := fmt.Fprintln(env.Stdout, "\nThe configuration is valid. Ports, databases, devices and remote services were not tested.")
	return err
}
