package keystatetest

import (
	"encoding/csv"
	"os"
	"strings"
	"testing"

	"keyward/internal/keywardtest/must"
)

// row is a row of the table.
type row struct {
	operation, state, result, code, message, origin string
}

func (r *row) name() string { return r.operation + "/" + r.state + "/" + strings.Trim(r.origin, "*") }

func read(t *testing.T, path string) []row {
	t.Helper()
	file := must.Value(os.Open(path))(t)
	defer func() { _ = file.Close() }()
	lines := must.Value(csv.NewReader(file).ReadAll())(t)
	rows := make([]row, 0, len(lines))
	for _, l := range lines[1:] {
		rows = append(rows, row{l[0], l[1], l[2], l[3], l[4], l[5]})
	}
	return rows
}

// origins lists the key origins to test for each state if the row's origin is "*".
var origins = map[string][]string{
	"Enabled":                {"AWS_KMS", "EXTERNAL", "AWS_CLOUDHSM", "EXTERNAL_KEY_STORE"},
	"Disabled":               {"AWS_KMS", "EXTERNAL", "AWS_CLOUDHSM", "EXTERNAL_KEY_STORE"},
	"PendingDeletion":        {"AWS_KMS", "EXTERNAL", "AWS_CLOUDHSM", "EXTERNAL_KEY_STORE"},
	"PendingReplicaDeletion": {"AWS_KMS", "EXTERNAL"},
	"PendingImport":          {"EXTERNAL"},
	"Unavailable":            {"AWS_CLOUDHSM", "EXTERNAL_KEY_STORE"},
	"Creating":               {"AWS_KMS", "EXTERNAL"},
	"Updating":               {"AWS_KMS", "EXTERNAL"},
}

// playable returns the origins to test for the row, or the reason for not testing it.
func (r *row) playable() (played []string, why string) {
	if r.state == "*" {
		return nil, "it acts on no existing key"
	}
	if r.origin != "*" {
		return []string{r.origin}, ""
	}
	return origins[r.state], ""
}
