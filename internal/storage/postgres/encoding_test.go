//go:build long

package postgres

import (
	"errors"
	"strings"
	"testing"

	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/sqlstore"
)

// TestEncodings stores a character that Latin-1 lacks.
func TestEncodings(t *testing.T) {
	const text = "鍵"
	for _, url := range []string{
		postgrestest.Database(t, "TEMPLATE template0 ENCODING 'SQL_ASCII'"),
		postgrestest.Database(t, "") + "&client_encoding=LATIN1",
	} {
		if _, err := OpenReadOnly(t.Context(), url); !errors.Is(err, sqlstore.ErrEmpty) {
			t.Fatalf("%s: %v", url, err)
		}
		node := join(t, url)
		if err := node.PutSetting(t.Context(), text, []byte("a")); err != nil {
			t.Fatal(err)
		}
		if _, err := node.Setting(t.Context(), text); err != nil {
			t.Errorf("%s: %v", url, err)
		}
	}

	url := postgrestest.Database(t, "TEMPLATE template0 ENCODING 'LATIN1'")
	if _, err := OpenReadOnly(t.Context(), url); err == nil || !strings.Contains(err.Error(), "encoding LATIN1") {
		t.Errorf("an empty database: %v", err)
	}
	node := join(t, url) // as earlier releases did with client_encoding=UTF8
	used, err := OpenReadOnly(t.Context(), url)
	if err != nil {
		t.Fatalf("a database with data: %v", err)
	}
	if err := used.Close(); err != nil {
		t.Error(err)
	}
	if err := node.PutSetting(t.Context(), text, []byte("a")); err == nil || !strings.Contains(err.Error(), "its encoding is not UTF8") {
		t.Errorf("a character that the database lacks: %v", err)
	}
}
