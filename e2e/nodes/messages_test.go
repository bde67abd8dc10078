//go:build long

package nodes

import (
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// TestMessages makes mistakes beside a node. Whoever follows a hint to `keyward up` would start a second installation.
func TestMessages(t *testing.T) {
	t.Parallel()
	node := keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, keywardtest.Options{})[0]
	refusal := func(script string) string { return node.Shell(t.TempDir(), "unset KEYWARD_DATA\n"+script+" 2>&1", "") }
	for script, want := range map[string]string{
		"fails keyward admin backup --to night.kwb":                                     "--database URL",
		"fails keyward admin seal list --database \"$DATABASE\"":                        "--seal-key FILE",
		"unset AWS_ENDPOINT_URL; fails keyward admin hsm-hosts":                         "export AWS_ENDPOINT_URL",
		"unset AWS_ENDPOINT_URL; fails keyward admin ready":                             "export AWS_ENDPOINT_URL",
		"echo 'keyStores: [{name: A}]' > seed.yaml; fails keyward admin seed seed.yaml": "keyward admin create-key-store",
		"echo 'users: [{name: a, accessKey: {id: AKIAEXAMPLEAPP000001, secret: everybody-knows-this-secret}}]' > seed.yaml; " +
			"fails keyward admin seed seed.yaml": "--dev",
	} {
		if said := refusal(script); !strings.Contains(said, want) || strings.Contains(said, "keyward up") {
			t.Errorf("%s:\n%s", script, said)
		}
	}
	keywardtest.WantTexts(t, refusal("fails keyward clock advance 1h"), "--dev --data rehearsal")
	if said := refusal("fails keyward drill start --surprise"); !strings.Contains(said, "do not support keyward serve nodes") {
		t.Errorf("a drill: %s", said)
	}
	node.Stop()
	for _, script := range []string{"fails keyward doctor", "echo 'users: []' > seed.yaml; fails keyward admin seed seed.yaml"} {
		if said := refusal("export AWS_MAX_ATTEMPTS=1; " + script); !strings.Contains(said, "connection refused") || strings.Contains(said, "keyward up") {
			t.Errorf("%s, after the node has stopped:\n%s", script, said)
		}
	}
}
