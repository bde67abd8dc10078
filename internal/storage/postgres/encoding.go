package postgres

import (
	"fmt"

	"github.com/jackc/pgx/v5"
)

// requireUnicode returns an error if the database cannot store all characters. SQL_ASCII can, because it stores bytes as they come.
func requireUnicode(conn *pgx.Conn) error {
	encoding := conn.PgConn().ParameterStatus("server_encoding")
	if encoding == "UTF8" || encoding == "SQL_ASCII" || encoding == "" { // a proxy may not report it
		return nil
	}
	return fmt.Errorf("the database has the encoding %s, which cannot store all characters allowed in descriptions and "+
		"tags; keyward has no data in it yet, so create a new database: "+
		"createdb --encoding UTF8 --locale C --template template0 NAME", encoding)
}
