package postgres

import (
	"fmt"
	"strings"
)

// explainExpiry adds the repair to a login error that an expiration may have caused. A node that
// cannot log in does not start, so the doctor cannot ask it.
func explainExpiry(err error) error {
	switch {
	case strings.Contains(err.Error(), "remote error: tls: expired certificate"): // the alert's type is unexported
		return fmt.Errorf("%w; the client certificate for the database has expired: "+
			"replace the sslcert and sslkey files", err)

	case sqlState(err) == invalidPassword: // PostgreSQL reveals the difference only in its own log
		return fmt.Errorf("%w; the password is incorrect or has expired: "+
			"if PostgreSQL's log reports an expired password, extend it with ALTER ROLE and VALID UNTIL", err)
	}
	return err
}
