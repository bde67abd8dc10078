package backup

import (
	"cmp"
	"slices"
	"strings"

	"keyward/internal/operator"
)

// lastDestination returns the directory or bucket prefix to which an installation last wrote its
// regular backups, or "". A single file may be a one-off, so its directory is the last choice.
func lastDestination(files []operator.BackupFile) string {
	var continuous, besideFile string

	for _, f := range slices.Backward(files) {
		switch place, isContinuous := strings.CutSuffix(f.Place, "/"+ContinuousDir); {
		case place == "":
		case isContinuous && f.ID == "":
			continuous = cmp.Or(continuous, place)
		case IsDirectory(f.Place):
			return f.Place
		case IsFileName(f.Place):
			besideFile = cmp.Or(besideFile, parent(f.Place))
		default:
			return f.Place // the error about it may remind the operator of a mount
		}
	}
	return cmp.Or(continuous, besideFile)
}
