package postgres

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"keyward/internal/base/usertext"
)

// In a URL with a password that is not encoded, pgx may take a part of the password for the name of a server, look it up and log it. In one
// with quotation marks it finds no server, and sends everything to the server on this machine. The functions below refuse such texts
// before anything is sent. Their errors have no part of the password.

// CheckURL returns an error if the URL of a database cannot be read. It connects to nothing.
func CheckURL(text string) error {
	_, err := readURL(text)
	return err
}

var errNoURL = errors.New("it is neither a URL like postgres://USER:PASSWORD@HOST/DATABASE nor settings like host=HOST dbname=DATABASE, whose values " +
	"need quotation marks (') if they contain spaces")

// readURL reads a URL or libpq's settings (PostgreSQL documentation, "Connection Strings"). pgx completes them from variables such as PGHOST.
// Every connection gets its configuration from here.
func readURL(text string) (*pgx.ConnConfig, error) {
	config, err := readConfig(text)
	if err != nil {
		return nil, fmt.Errorf("reading the database's URL: %w", err)
	}
	return config, nil
}

func readConfig(given string) (*pgx.ConnConfig, error) {
	text := strings.TrimSpace(strings.TrimPrefix(given, "\ufeff"))
	if text == "" && given != "" {
		return nil, errors.New("it is empty")
	}
	begin, _, _ := strings.Cut(text, "=") // of settings, the first name
	if strings.Contains(begin, "://") {
		begin = text
	}
	if _, err := usertext.Value(begin); err != nil {
		return nil, err
	}
	rest, isURL := strings.CutPrefix(text, "postgres://")
	if !isURL {
		rest, isURL = strings.CutPrefix(text, "postgresql://")
	}
	if isURL {
		if err := checkEncoding(rest); err != nil {
			return nil, err
		}
	}
	odd, refused := cleanVariables()
	config, err := pgx.ParseConfig(text)
	if refused != nil && (err != nil || slices.Contains([]string{config.Host, config.User, config.Database}, odd)) {
		return nil, refused
	}
	if err != nil {
		return nil, withoutText(err, isURL)
	}
	for name, value := range config.RuntimeParams {
		if !settingName.MatchString(name) || strings.Contains(value, "://") && name != "application_name" { // such as DATABASE=postgres://…
			return nil, errNoURL
		}
	}
	for _, server := range eachServer(config) {
		impossible := " \t\r\n\"'`?#&=<>\u00a0"
		if strings.HasPrefix(server.Host, "/") { // the directory of a socket, which may have an odd name
			impossible = "\u00a0"
		}
		if strings.ContainsAny(server.Host, impossible) {
			return nil, errors.New("its host name contains an invalid character")
		}
	}
	applyDefaultSSLMode(config)
	return config, nil
}

var settingName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_.$]*$`)

// mayHaveAt lists the parameters of a URL whose values may contain an @ that is not encoded.
var mayHaveAt = []string{
	"user", "password", "host", "dbname", "application_name", "options", "search_path", "role", "passfile", "servicefile", "sslcert", "sslkey", "sslrootcert",
}

// checkEncoding returns an error if the user name or the password in a URL has a character that must be encoded. rest is the URL without its
// scheme. As in libpq, the first @ ends the password unless there is a / before it.
func checkEncoding(rest string) error {
	unencoded := '/'
	if i := strings.IndexAny(rest, "@/"); i >= 0 && rest[i] == '@' {
		login := rest[:i]
		if strings.Contains(encoded.ReplaceAllString(login, ""), "%") {
			return mustEncode('%')
		}
		if strings.Contains(login, " ") {
			return mustEncode(' ')
		}
		rest, unencoded = rest[i+1:], '@'
	}
	address, parameters, _ := strings.Cut(rest, "?")
	misread := strings.Contains(address, "@")
	for parameter := range strings.SplitSeq(parameters, "&") {
		name, _, _ := strings.Cut(parameter, "=")
		misread = misread || strings.Contains(parameter, "@") && !slices.Contains(mayHaveAt, name)
	}
	if misread {
		return mustEncode(unencoded)
	}
	return nil
}

var encoded = regexp.MustCompile(`%[0-9A-Fa-f]{2}`)

func mustEncode(r rune) error {
	return fmt.Errorf("in the user name, the password and the database's name, write %%%02X for %q", r, r)
}

// withoutText returns the reason of an error of pgx without the text that could not be read.
func withoutText(err error, isURL bool) error {
	refused, ok := errors.AsType[*pgconn.ParseConfigError](err)
	if !ok {
		return err
	}
	reason := strings.TrimPrefix(refused.Error(), pgconn.NewParseConfigError(refused.ConnString, "", nil).Error())
	if !isURL && strings.HasPrefix(reason, "failed to parse") {
		return errNoURL
	}
	return errors.New(reason)
}

// cleanVariables removes what editors and secret stores add to the variables that pgx reads. It returns the first value
// that cannot be meant, which does no harm if the URL has another. See anyServer.Connect for the password.
func cleanVariables() (odd string, refused error) {
	for _, name := range []string{
		"PGHOST", "PGPORT", "PGDATABASE", "PGUSER", "PGPASSFILE", "PGSERVICE", "PGSERVICEFILE", "PGCONNECT_TIMEOUT", "PGTARGETSESSIONATTRS",
		"PGSSLMODE", "PGSSLROOTCERT", "PGSSLCERT", "PGSSLKEY",
	} {
		text := os.Getenv(name)
		value, err := usertext.Value(text)
		if err == nil && value != text {
			err = os.Setenv(name, value)
		}
		if err != nil && refused == nil {
			odd, refused = text, fmt.Errorf("%s: %w", name, err)
		}
	}
	return odd, refused
}
