package cli

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"keyward/internal/backup"
	"keyward/internal/base/usertext"
)

// AsOfFlag is the flag of the commands that restore from a bucket.
type AsOfFlag struct {
	AsOf pastTime `help:"Restore from the bucket as it was just before this time, such as 2026-01-02T15:04:05Z, including backups that have since been deleted or overwritten. Requires bucket versioning." placeholder:"TIME"`
}

// AsOfTime returns the zero time without the flag.
func (f AsOfFlag) AsOfTime() time.Time { return f.AsOf.at }

// RequireBucket takes the path of the backup, or "" if nothing is restored.
func (f AsOfFlag) RequireBucket(source string) error {
	if !f.AsOfTime().IsZero() && !strings.Contains(source, "://") { // RejectOtherURL explains the rest
		return errors.New("--as-of requires a restore from s3://BUCKET/PREFIX; " +
			"in a directory, specify an older file instead")
	}
	return nil
}

// pastTime rejects future times, which would select the bucket's current state.
type pastTime struct{ at time.Time }

// Decode implements kong.MapperValue.
func (t *pastTime) Decode(c *kong.DecodeContext) (err error) {
	const clockSkew = time.Minute

	var text string
	if err := c.Scan.PopValueInto("time", &text); err != nil {
		return err
	}
	if t.at, err = usertext.Time(text); err != nil {
		return err
	}

	if time.Until(t.at) > clockSkew {
		return fmt.Errorf("%s is in the future, so check its time zone; the time is now %s",
			backup.Instant(t.at), backup.Instant(time.Now().Truncate(time.Second)))
	}
	return nil
}

// S3Flag is the flag of the commands that can use backups in a bucket.
type S3Flag struct {
	S3Config string `name:"s3-config" help:"For s3:// URLs, read the bucket's AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and AWS_ENDPOINT_URL from this file." placeholder:"FILE"`
}

// Storage returns the access to directories and buckets.
func (f S3Flag) Storage() *backup.Storage { return &backup.Storage{S3Config: f.S3Config} }
