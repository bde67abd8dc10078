package diagnosis

import "slices"

// CheckVersions exists only if backups go to a bucket. It never changes the doctor's exit status.
const CheckVersions = "versions"

// ManualVersioning explains how to protect a bucket.
const ManualVersioning = "docs/operations/backup-s3.md#protect-the-backups"

// NoVersioning follows the name of a bucket without versioning.
const NoVersioning = "does not have versioning enabled, so an attacker with its credentials " +
	"can destroy every backup; see " + ManualVersioning

// BucketFacts describe the bucket to which backups are written.
type BucketFacts struct {
	URL       string
	Versioned bool
	Err       error // why Versioned is unknown
}

// refine replaces what the last backup has observed, unless the bucket's setting is unknown now.
func (b BucketFacts) refine(checks []Check) []Check {
	n := slices.IndexFunc(checks, func(c Check) bool { return c.Name == CheckVersions })
	if n < 0 {
		return append(checks, b.check())
	}

	if b.Err == nil {
		checks[n] = b.check()
	}
	return checks
}

// check claims no more than the setting. Only a deletion would show what the credentials can do.
func (b BucketFacts) check() Check {
	switch {
	case b.Err != nil:
		return unchecked(CheckVersions, "whether "+b.URL+" has versioning: "+b.Err.Error())
	case !b.Versioned:
		return remark(CheckVersions, b.URL+" "+NoVersioning)
	default:
		return well(CheckVersions, b.URL+" has versioning; its policy must deny s3:DeleteObjectVersion, "+
			"which was not checked")
	}
}

// checkVersions relies on the last full backup, because the server has no credentials for the bucket.
func (f InstallationFacts) checkVersions() []Check {
	switch {
	case f.Backup == nil || f.Backup.Versioned == nil:
		return nil
	case !*f.Backup.Versioned:
		return []Check{remark(CheckVersions, "as of the last full backup, the bucket "+NoVersioning)}
	default:
		return []Check{unchecked(CheckVersions, "whether the bucket still has versioning, "+
			"as it had during the last full backup")}
	}
}
