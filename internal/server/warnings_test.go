package server

import (
	"database/sql"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/iam"

	"keyward/internal/api/operatorclient"
	"keyward/internal/operator"
)

func TestUnreadableProvidersAreAWarning(t *testing.T) {
	g := newGate(t)
	_, err := iam.NewFromConfig(g.adminConfig()).CreateOpenIDConnectProvider(t.Context(), &iam.CreateOpenIDConnectProviderInput{Url: new("https://id.example.com")})
	g.must(err)
	g.onDatabase(func(db *sql.DB) error {
		_, err := db.Exec(`ALTER TABLE iam_provider RENAME COLUMN url_key TO missing`)
		return err
	})
	var out operator.ListWarningsOutput
	g.must(operatorclient.New(g.adminConfig()).Call(t.Context(), "ListWarnings", &operator.ListWarningsInput{}, &out))
	if !strings.Contains(strings.Join(out.Warnings, "\n"), "cannot check whether outsiders can assume a role") {
		t.Errorf("the warnings are %q", out.Warnings)
	}
}
