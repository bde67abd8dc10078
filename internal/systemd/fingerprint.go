package systemd

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"strings"
)

// Fingerprint identifies the unit's current process together with the effective settings and the
// other variables. Comments, spelling and the source of a value do not affect it.
func (u *Unit) Fingerprint() string {
	variables := maps.Clone(u.Environment)
	for _, arg := range u.command {
		if name, ok := strings.CutPrefix(arg, "$"); ok {
			delete(variables, name)
		}
	}

	values := make(map[string][]string)
	for name, setting := range u.Settings {
		values[name] = setting.Values
		delete(variables, setting.Variable)
	}

	text := fmt.Appendf(nil, "%s %q %q", u.properties["InvocationID"], values, variables) // sorted by key
	return fmt.Sprintf("%x", sha256.Sum256(text))
}
