package sqlstore

import (
	"fmt"
	"slices"

	"keyward/internal/base/sealedsetting"
)

// hasSealed reports whether a row has columns that only the root key protects.
func (l *layout) hasSealed(values []any) bool {
	plainSetting := l.name == "setting" && !sealedsetting.Is(fmt.Sprint(values[0]))
	return len(l.sealed) > 0 && !plainSetting
}

// mapSealed returns the values of a row, in which change has replaced each sealed one.
func (l *layout) mapSealed(values []any, change func([]byte) ([]byte, error)) (_ []any, err error) {
	if !l.hasSealed(values) {
		return values, nil
	}
	values = slices.Clone(values)
	for _, column := range l.sealed {
		i := slices.Index(l.columns, column)
		sealed, unreadable := textOf(values[i])
		switch {
		case unreadable != nil || len(sealed) == 0:
		case column == "details":
			values[i], err = mapOtherMaterials(sealed, change)
		default:
			values[i], err = change(sealed)
		}
		if err != nil {
			return nil, err
		}
	}
	return values, nil
}

// andOldestSecret follows the columns of each query for sealed values. It selects the Rotation from the same snapshot as the values, so neither a
// slow read nor a failover makes a genuine value look too old, and no node has to learn that a rotation has finished.
const andOldestSecret = `, (SELECT rotation.value FROM setting rotation WHERE rotation.name = '` + RotationSetting + `')`

// oldestSecret returns Rotation.Finished from the column of andOldestSecret: the oldest secret under which a stored value is genuine.
func oldestSecret(column any) (int, error) {
	if column == nil {
		return 0, nil
	}
	text, err := textOf(column)
	if err != nil {
		return 0, err
	}
	return parseRotation(text).Finished, nil
}
