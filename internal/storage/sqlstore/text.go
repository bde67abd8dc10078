package sqlstore

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"keyward/internal/base/fault"
)

// isUnstorable reports whether value is text that PostgreSQL rejects. SQLite would store it, but
// the installation could then no longer move to PostgreSQL.
func isUnstorable(value any) bool {
	text, ok := value.(string)
	return ok && (!utf8.ValidString(text) || strings.ContainsRune(text, 0))
}

// requireStorable returns fault.ErrUnstorableText if any of the values is unstorable.
func requireStorable(values ...any) error {
	if slices.ContainsFunc(values, isUnstorable) {
		return fault.ErrUnstorableText
	}
	return nil
}

// requireStorableRow is like requireStorable, but accepts text that the row already contains. A key
// with such a description from an earlier release can thus still be disabled, rotated and deleted.
func (l *layout) requireStorableRow(t transaction, values []any) error {
	for i, column := range l.columns {
		if !isUnstorable(values[i]) {
			continue
		}

		query := fmt.Sprintf(`SELECT EXISTS (SELECT 1 FROM %s WHERE (%s) = (%s) AND %s = ?)`,
			l.name, l.keyColumns(), parameters(l.key), column)
		args := append(slices.Clone(values[:l.key]), values[i])

		var unchanged bool
		if err := t.QueryRowContext(t.ctx, query, args...).Scan(&unchanged); err != nil {
			return err
		}
		if !unchanged {
			return fault.ErrUnstorableText
		}
	}
	return nil
}
