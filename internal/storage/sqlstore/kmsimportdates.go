package sqlstore

import (
	"strconv"
	"strings"

	"keyward/internal/services/kms/keys"
)

// Import dates have no JSON member of their own, because the backup check of 0.6.0 reports keys with
// unknown members as corrupted. They occupy keyDetails.Material.ID, which is free because that ID has
// a column. Earlier releases ignore the value and drop it when they update a key, so it is never stale.
const importDatesPrefix = "imported:"

// encodeImportDates lists the import dates of k's current and other key material, in milliseconds.
// It returns "" if there are none.
func encodeImportDates(k *keys.Key) string {
	var dates []string
	known := false
	for _, m := range k.Materials() {
		dates = append(dates, strconv.FormatInt(millis(m.Imported), 10))
		known = known || !m.Imported.IsZero()
	}

	if !known {
		return ""
	}
	return importDatesPrefix + strings.Join(dates, ",")
}

// decodeImportDates reverses encodeImportDates. The dates only postpone warnings, so it ignores
// malformed ones instead of making the key unreadable.
func decodeImportDates(k *keys.Key, text string) {
	list, ok := strings.CutPrefix(text, importDatesPrefix)
	if !ok {
		return
	}

	for _, m := range k.Materials() {
		var date string
		date, list, _ = strings.Cut(list, ",")
		if ms, err := strconv.ParseInt(date, 10, 64); err == nil {
			m.Imported = fromMillis(ms)
		}
	}
}
