package postgres

import (
	"strings"
	"testing"
)

// TestURL reads URLs and settings as people save them, and rejects any that pgx would misread.
func TestURL(t *testing.T) {
	for _, text := range []string{
		"postgres://kw:p%40ss@db.example.com/keys?sslmode=disable", "\ufeffpostgresql://kw:p%40ss@db.example.com/keys?sslmode=disable\r\n",
		"host=db.example.com user=kw password='p@ss' dbname=keys sslmode=disable", "postgres://db.example.com/keys?user=kw&password=p@ss&sslmode=disable",
	} {
		config, err := readURL(text)
		if err != nil {
			t.Errorf("%q: %v", text, err)
		} else if config.Host != "db.example.com" || config.User != "kw" || config.Password != "p@ss" || config.Database != "keys" {
			t.Errorf("%q is host %q, user %q, password %q, database %q", text, config.Host, config.User, config.Password, config.Database)
		}
	}
	for _, text := range []string{
		"host=db password='a://b'", "host=db application_name=https://kw.example.com", "host='/srv/my data' dbname=keys",
		"postgres:///keys?host=/srv/my%20data&passfile=/home/jo@example.com/.pgpass",
	} {
		if _, err := readURL(text); err != nil {
			t.Errorf("%q: %v", text, err)
		}
	}
	for text, reason := range map[string]string{
		"postgres://kw:first@SECRET/w#rd%1 x@db/keys":          "write %40 for '@'",
		"postgres://kw:first@SECRET@db/keys":                   "write %40 for '@'",
		"postgres://kw:first@SECRET?a=b@db/keys":               "write %40 for '@'",
		"postgres://kw:12/SECRET@db/keys":                      "write %2F for '/'",
		"postgres://kw:SECRET%zz@db/keys":                      "write %25 for '%'",
		"postgres://kw:my SECRET@db/keys":                      "write %20 for ' '",
		"postgres://kw:SECRET/keys":                            "invalid port",
		`"postgres://kw:SECRET@db/keys?sslmode=disable"`:       `quotation mark "`,
		"“postgres://kw:SECRET@db/keys”":                       "quotation mark “",
		`'host=db password=SECRET'`:                            "quotation mark '",
		"postgres://kw:SEC\tRET@db/keys":                       "a tab",
		"kw:SECRET@db/keys?sslmode=disable":                    "neither a URL",
		"jdbc:postgresql://db/keys?user=kw&password=SECRET":    "neither a URL",
		"host=db password=my SECRET dbname=keys":               "neither a URL",
		"KEYWARD_DATABASE=postgres://kw:SECRET@db/keys":        "neither a URL",
		"host=db\u00a0password=SECRET":                         "its host name",
		"host=/run/db\u00a0password=SECRET":                    "its host name",
		"postgres://kw:SECRET@db/keys?sslmode=disabled":        "sslmode is invalid",
		"postgres://kw:SECRET@db/keys?sslrootcert=missing.crt": "missing.crt",
		"\n": "it is empty",
	} {
		if _, err := readURL(text); err == nil || !strings.Contains(err.Error(), reason) || strings.Contains(err.Error(), "SEC") {
			t.Errorf("%q: %v, want an error about %s", text, err, reason)
		}
	}
}

// TestVariables reads variables of libpq as configuration files and secret stores leave them.
func TestVariables(t *testing.T) {
	t.Setenv("PGHOST", "db.example.com\r")
	t.Setenv("PGPORT", " 5433\n")
	config, err := readURL("postgres:///keys?sslmode=disable")
	if err != nil || config.Host != "db.example.com" || config.Port != 5433 {
		t.Errorf("%+v, %v", config, err)
	}
	t.Setenv("PGHOST", `"db.example.com"`)
	if _, err := readURL("postgres:///keys"); err == nil || !strings.Contains(err.Error(), "PGHOST: it begins or ends with the quotation mark") {
		t.Error(err)
	}
	if _, err := readURL("postgres://db.example.com/keys"); err != nil {
		t.Errorf("a variable that the URL replaces: %v", err)
	}
}
