package cloudtrail

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"keyward/internal/base/arn"
)

// TrailName is the name of the trail in digest file names.
const TrailName = "keyward"

// LogsDir contains all log files and digests in a trail's directory.
const LogsDir = "AWSLogs"

// Time formats in paths.
const (
	dayFolder   = "2006/01/02"
	logInstant  = "20060102T1504Z"
	fullInstant = "20060102T150405Z"
)

// logPath returns the path of a new log file (CloudTrail User Guide, "Finding your CloudTrail log files").
func logPath(scope arn.Scope, at time.Time) string {
	at = at.UTC()
	return fmt.Sprintf("AWSLogs/%[1]s/CloudTrail/%[2]s/%[3]s/%[1]s_CloudTrail_%[2]s_%[4]s_%[5]s.json.gz",
		scope.Account, scope.Region, at.Format(dayFolder), at.Format(logInstant), randomSuffix())
}

// digestPath returns the path of the digest that ends at end. Each Region has its own trail, so the file name contains
// the Region twice.
func digestPath(scope arn.Scope, end time.Time) string {
	end = end.UTC()
	return fmt.Sprintf("AWSLogs/%[1]s/CloudTrail-Digest/%[2]s/%[3]s/%[1]s_CloudTrail-Digest_%[2]s_%[4]s_%[2]s_%[5]s.json.gz",
		scope.Account, scope.Region, end.Format(dayFolder), TrailName, end.Format(fullInstant))
}

// fileIn returns the name of a path's file in dir. Paths come from the database, so a forged one must not lead to another file. It gets a
// name that Verify reports.
func fileIn(dir, path string) string {
	if !isTrailFile(withoutSidecar(path)) {
		path = fmt.Sprintf("AWSLogs/invalid-%x", sha256.Sum256([]byte(path)))
	}
	return filepath.Join(dir, filepath.FromSlash(path))
}

// sidecar returns the path of the file with a digest's signature, which S3 would store as metadata of the object.
func sidecar(digestPath string) string { return digestPath + ".sig" }

// withoutSidecar returns the path of the digest to which a sidecar belongs, and other paths as they are.
func withoutSidecar(path string) string { return strings.TrimSuffix(path, ".sig") }

// randomSuffix returns 16 random characters, which make the names of log files unique.
func randomSuffix() string {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
	out := make([]byte, 0, 16)
	for len(out) < cap(out) {
		var b [16]byte
		_, _ = rand.Read(b[:]) // never fails: the program would crash
		for _, c := range b {
			// Using larger values would make the first letters of the alphabet more likely.
			if int(c) < len(alphabet)*(256/len(alphabet)) && len(out) < cap(out) {
				out = append(out, alphabet[int(c)%len(alphabet)])
			}
		}
	}
	return string(out)
}

var (
	logForm = regexp.MustCompile(
		`^AWSLogs/([0-9]{12})/CloudTrail/([a-z0-9-]+)/\d{4}/\d\d/\d\d/[0-9]{12}_CloudTrail_[a-z0-9-]+_(\d{8}T\d{4}Z)_[A-Za-z0-9]{16}\.json\.gz$`)
	digestForm = regexp.MustCompile(
		`^AWSLogs/([0-9]{12})/CloudTrail-Digest/([a-z0-9-]+)/\d{4}/\d\d/\d\d/[0-9]{12}_CloudTrail-Digest_[a-z0-9-]+_` + TrailName +
			`_[a-z0-9-]+_(\d{8}T\d{6}Z)\.json\.gz$`)
)

// readPath parses the path of a log file or digest. ok is false for other paths.
func readPath(path string) (kind Kind, scope arn.Scope, at time.Time, ok bool) {
	kind, layout := Log, logInstant
	m := logForm.FindStringSubmatch(path)
	if m == nil {
		kind, layout = Digest, fullInstant
		m = digestForm.FindStringSubmatch(path)
	}
	if m == nil {
		return "", arn.Scope{}, time.Time{}, false
	}
	at, err := time.Parse(layout, m[3])
	return kind, arn.Scope{Account: m[1], Region: m[2]}, at, err == nil
}
