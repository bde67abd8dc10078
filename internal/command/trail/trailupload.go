package trail

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"

	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/storage/bucket"
)

// trailUpload is `keyward admin trail upload`.
type trailUpload struct {
	Data     string `help:"The data directory." default:"./keyward-data" env:"KEYWARD_DATA" placeholder:"DIR"`
	Trail    string `help:"The audit log directory, as passed to \"serve --trail\"." absent:"trail in the data directory" placeholder:"DIR"`
	Endpoint string `name:"s3-endpoint" help:"The S3 endpoint, such as https://s3.eu-west-1.amazonaws.com." env:"AWS_ENDPOINT_URL_S3" placeholder:"URL"`
	Style    string `name:"s3-addressing-style" help:"Send requests to HOST/BUCKET (path) or to BUCKET.HOST (virtual)." absent:"path" placeholder:"STYLE"`
	Owner    string `name:"bucket-owner" help:"The account that must own the bucket." absent:"the caller's account for the default bucket on AWS, otherwise any account" placeholder:"ACCOUNT"`
}

// Needs implements target.Command.
func (c *trailUpload) Needs() target.Needs {
	if c.Trail != "" {
		return target.Needs{Discovery: target.DiscoverNothing}
	}
	return target.Needs{}
}

// Help implements kong.HelpProvider.
func (*trailUpload) Help() string {
	return "\"aws cloudtrail validate-logs\" can verify the uploaded files."
}

// Run uploads. AWS_ENDPOINT_URL is not used, because it is keyward's.
func (c *trailUpload) Run(ctx context.Context, env target.Env) error {
	folder := cmp.Or(c.Trail, filepath.Join(c.Data, "trail"))
	if _, err := os.Stat(folder); err != nil {
		return cli.Hinted(fmt.Errorf("reading the audit log files: %w", err), "keyward admin trail upload --data DIR")
	}
	if c.Endpoint == "" {
		return cli.Hinted(errors.New("no S3 endpoint is specified"), "export AWS_ENDPOINT_URL_S3=https://…")
	}
	config, err := target.AWSEnvironment(ctx)
	if err != nil {
		return err
	}
	const ownerHint = "keyward admin trail upload --bucket-owner ACCOUNT"
	endpoint, err := bucket.ParseEndpoint(c.Endpoint, c.Style)
	if err != nil {
		return err
	}
	server := bucket.NewTrailClient(ctx, endpoint, c.Owner, config)
	var files int
	err = env.Target.AsFileOwner(func() (err error) {
		files, err = cloudtrail.Upload(ctx, folder, server)
		return err
	})
	if errors.Is(err, cloudtrail.ErrNoFiles) { // no failure: a timer may run before the first delivery
		_, err = fmt.Fprintf(env.Stderr, "warning: %s contains no audit log files; unless the installation is new, "+
			"check --data or --trail\n", terminal.Visible(folder))
	}
	if errors.Is(err, bucket.ErrOutage) {
		err = cli.Hinted(err, "run the command again when the server is available; it continues with the missing files")
	}
	if errors.Is(err, bucket.ErrUnknownOwner) {
		err = cli.Hinted(err, ownerHint)
	}
	if refused, ok := errors.AsType[*bucket.ResponseError](err); ok {
		switch {
		case refused.Code == "NoSuchBucket":
			err = cli.Hinted(err, "aws s3 mb s3://"+refused.Bucket)
		case refused.Status == http.StatusForbidden && refused.Owner != c.Owner:
			err = cli.Hinted(err, "if the bucket is in another account of yours: "+ownerHint)
		}
	}
	if err != nil {
		return fmt.Errorf("%d files uploaded: %w", files, err)
	}
	_, err = fmt.Fprintf(env.Stdout, "%d files uploaded\n", files)
	return err
}
