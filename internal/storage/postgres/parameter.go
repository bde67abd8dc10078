package postgres

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

var (
	unquotedPassword = regexp.MustCompile(`password\s*=\s*[^'\s]`)
	messageWord      = regexp.MustCompile(`[\w.$]+`)

	// clientParameter matches options of other clients, which pgx passes on to the server (PostgreSQL
	// documentation, "Parameter Key Words").
	clientParameter = regexp.MustCompile(`^((ssl|gss|keepalives|require)[a-z_]*|` +
		`hostaddr|load_balance_hosts|fallback_application_name)$`)
)

// explainParameter returns the error for a server's message about an unknown parameter. The name is
// withheld if it may be the rest of a password that contains a space or an ampersand.
func explainParameter(config *pgx.ConnConfig, message string) error {
	beforePassword := unquotedPassword.Split(config.ConnString(), 2)[0]
	mayBePassword := func(word string) bool {
		_, sent := config.RuntimeParams[word]
		return sent && !strings.Contains(beforePassword, word) && !clientParameter.MatchString(word)
	}

	words := messageWord.FindAllString(message, -1) // quotation marks depend on the server's language
	if beforePassword != config.ConnString() && slices.ContainsFunc(words, mayBePassword) {
		return errors.New("the server rejected a parameter after the password; move the password to the " +
			"end to see which one; a password needs quotation marks (') for spaces, or %26 for & in a URL")
	}
	return fmt.Errorf("%s; correct it, or remove it from the database URL", message)
}
