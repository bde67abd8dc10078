package command

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"

	"keyward/internal/services/cloudtrail"
)

// trailUpload is `keyward admin trail upload`.
type trailUpload struct {
	Data     string `help:"The data directory." default:"./keyward-data" env:"KEYWARD_DATA" placeholder:"DIR"`
	Trail    string `help:"The directory with the trail's files, as in \"serve --trail\"." absent:"trail in the data directory" placeholder:"DIR"`
	Endpoint string `name:"s3-endpoint" help:"The S3 endpoint, such as https://s3.eu-west-1.amazonaws.com." env:"AWS_ENDPOINT_URL_S3" placeholder:"URL"`
}

// Help implements kong.HelpProvider.
func (*trailUpload) Help() string {
	return "\"aws cloudtrail validate-logs\" can verify the uploaded files."
}

// Run uploads. AWS_ENDPOINT_URL is not used, because it is keyward's.
func (c *trailUpload) Run(ctx context.Context, env Env) error {
	folder := cmp.Or(c.Trail, filepath.Join(c.Data, "trail"))
	if _, err := os.Stat(folder); err != nil {
		return hinted{fmt.Errorf("reading the trail's files: %w", err), "keyward admin trail upload --data DIR"}
	}
	if c.Endpoint == "" {
		return hinted{errors.New("no S3 server is given"), "export AWS_ENDPOINT_URL_S3=https://…"}
	}
	config, err := awsEnvironment(ctx)
	if err != nil {
		return err
	}
	if config.HTTPClient == nil { // it is set only for AWS_CA_BUNDLE
		config.HTTPClient = awshttp.NewBuildableClient()
	}
	server := s3{strings.TrimSuffix(c.Endpoint, "/"), config}
	files, err := cloudtrail.Upload(ctx, folder, server)
	if refused, ok := errors.AsType[*s3Error](err); ok && refused.Code == "NoSuchBucket" {
		err = hinted{err, "aws s3 mb s3://" + refused.bucket}
	}
	if err != nil {
		return fmt.Errorf("%d files uploaded: %w", files, err)
	}
	_, err = fmt.Fprintf(env.Stdout, "%d files uploaded\n", files)
	return err
}

// s3 is S3 or a compatible server. Two requests are not worth the SDK's client.
type s3 struct {
	endpoint string
	config   aws.Config
}

// s3Error is the body of a refusal.
type s3Error struct {
	Code, Message string
	status        string
	bucket        string
}

func (e *s3Error) Error() string {
	return strings.TrimSpace(fmt.Sprintf("bucket %s: %s %s %s", e.bucket, e.status, e.Code, e.Message))
}

// Has implements cloudtrail.Objects.
func (s s3) Has(ctx context.Context, bucket, key string) (bool, error) {
	status, err := s.call(ctx, http.MethodHead, bucket, key, nil, nil)
	if status == http.StatusNotFound {
		return false, nil
	}
	return err == nil, err
}

// Put implements cloudtrail.Objects.
func (s s3) Put(ctx context.Context, bucket, key string, body []byte, headers map[string]string) error {
	_, err := s.call(ctx, http.MethodPut, bucket, key, body, headers)
	return err
}

func (s s3) call(ctx context.Context, method, bucket, key string, body []byte, headers map[string]string) (status int, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute) // servers that hang must not keep the next upload from its turn
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, s.endpoint+"/"+bucket+"/"+key, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	for name, value := range headers {
		request.Header.Set(name, value)
	}
	sum := sha256.Sum256(body)
	hash := hex.EncodeToString(sum[:])
	request.Header.Set("X-Amz-Content-Sha256", hash)
	credentials, err := s.config.Credentials.Retrieve(ctx)
	if err != nil {
		return 0, err
	}
	if err := v4.NewSigner().SignHTTP(ctx, credentials, request, hash, "s3", s.config.Region, time.Now(), func(o *v4.SignerOptions) {
		o.DisableURIPathEscaping = true // S3 signs paths as they are
	}); err != nil {
		return 0, err
	}
	response, err := s.config.HTTPClient.Do(request)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, response.Body.Close()) }()
	if response.StatusCode/100 == 2 {
		return response.StatusCode, nil
	}
	refused := &s3Error{status: response.Status, bucket: bucket}
	text, err := io.ReadAll(io.LimitReader(response.Body, 64<<10))
	if err == nil {
		_ = xml.Unmarshal(text, refused) // the status remains
	}
	return response.StatusCode, errors.Join(refused, err)
}
