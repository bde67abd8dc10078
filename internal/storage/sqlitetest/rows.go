package sqlitetest

import (
	"database/sql"
	"slices"
	"strings"
	"testing"

	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/sqlite"
)

// Rows returns the rows of all tables of a database that no installation uses, as sorted texts. sqlite_sequence has the numbers that are not
// used again.
func Rows(t testing.TB, path string) map[string][]string {
	t.Helper()
	all := make(map[string][]string)
	err := sqlite.Read(path, func(db *sql.DB) error {
		tables, err := sqlite.Tables(t.Context(), db)
		if err != nil {
			return err
		}
		for _, table := range append(tables, sqlite.Table{Name: "sqlite_sequence", Columns: []string{"name", "seq"}}) {
			rows, err := db.QueryContext(t.Context(), `SELECT quote(`+strings.Join(table.Columns, `) || ' ' || quote(`)+`) FROM `+table.Name)
			if err != nil {
				return err
			}
			for rows.Next() {
				var row string
				if err := rows.Scan(&row); err != nil {
					return err
				}
				all[table.Name] = append(all[table.Name], row)
			}
			if err := rows.Err(); err != nil {
				return err
			}
			slices.Sort(all[table.Name])
		}
		return nil
	})
	must.Do(t, err)
	return all
}
