package diagnosis

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// BackupFile is the installation's record of a file that `keyward admin backup` wrote. A removed
// one also stands for the place of continuous backups.
type BackupFile struct {
	Place    string // the file or its directory
	Begun    time.Time
	Removed  bool
	Keep     *int64 // the value of --keep; nil if 0.10.0 or an earlier release wrote the file
	S3Config string // the value of --s3-config
}

func (f BackupFile) isScheduled() bool { return f.Keep != nil && *f.Keep > 0 }

func (f BackupFile) isSingleFile() bool { return strings.HasSuffix(f.Place, ".kwb") }

func (f BackupFile) isContinuous() bool {
	return f.Removed && strings.HasSuffix(f.Place, "/continuous")
}

// destination returns the directory or bucket prefix.
func (f BackupFile) destination() string {
	if f.isSingleFile() || f.isContinuous() {
		return f.Place[:max(strings.LastIndex(f.Place, "/"), 1)]
	}
	return f.Place
}

// CurrentDestination returns the directory or bucket prefix of an installation's regular backups, or
// "". files are in the order of their writing. A manual backup may be a one-off, so it counts last.
func CurrentDestination(files []BackupFile) string {
	last := func(matches func(BackupFile) bool) string {
		for _, f := range slices.Backward(files) {
			if f.Place != "" && matches(f) {
				return f.destination()
			}
		}
		return ""
	}

	return cmp.Or(
		last(BackupFile.isScheduled),
		last(func(f BackupFile) bool { return !f.isSingleFile() }),
		last(BackupFile.isSingleFile),
	)
}

// bucketFlags returns the flags with which a command on the host reaches a destination.
func bucketFlags(files []BackupFile, destination string) []string {
	if !strings.HasPrefix(destination, "s3://") {
		return nil
	}

	config := "FILE"
	for _, f := range files {
		if f.destination() == destination {
			config = cmp.Or(f.S3Config, config)
		}
	}
	return []string{"--s3-config", config}
}
