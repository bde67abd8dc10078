package bucket

import (
	"cmp"
	"context"
	"crypto/fips140"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/base/usertext"
)

// ErrNoConfig means that no configuration file was specified, or that it contains no settings.
var ErrNoConfig = errors.New("no S3 credentials are configured; specify a file that contains them with --s3-config")

// maxConfigSize leaves room for a long session token.
const maxConfigSize = 64 << 10

// minFIPSSecret, with SigV4's prefix "AWS4", gives the 112 bits below which crypto/hmac panics.
const minFIPSSecret = 10

var settingNames = append([]string{
	"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_REGION",
	"AWS_DEFAULT_REGION", "AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3", "AWS_S3_ADDRESSING_STYLE",
	"AWS_CA_BUNDLE", "BUCKET_OWNER",
}, proxyVariables...)

// awsFile matches a line of ~/.aws/credentials, and the heading of the console's CSV download.
var awsFile = regexp.MustCompile(`^(\[.+\]|aws_(access_key_id|secret_access_key)\b|[^=]*Access key ID)`)

// assignment matches a name, a value with optional quotes, and an optional comment.
var assignment = regexp.MustCompile(
	`^(?:export\s+)?(\w+)\s*=(?:\s*"([^"]*)"|\s*'([^']*)'|(.*?))(?:\s+#.*)?$`)

type config struct {
	path     string
	endpoint Endpoint
	proxy    proxyFunc
	region   string
	owner    string
	roots    *x509.CertPool // nil for the system's certificate authorities

	accessKeyID  string
	secretKey    secret.Bytes
	sessionToken secret.Bytes
}

func readConfig(path string, getenv func(string) string) (*config, error) {
	if path == "" {
		return nil, ErrNoConfig
	}

	data, err := rootkey.ReadPrivateUpTo(path, maxConfigSize)
	defer data.Wipe()
	if err != nil {
		return nil, fmt.Errorf("reading the S3 configuration: %w", err)
	}

	c, err := parseConfig(path, data, getenv)
	if err != nil {
		return nil, fmt.Errorf("reading the S3 configuration %s: %w", path, err)
	}
	return c, nil
}

func parseConfig(path string, data secret.Bytes, getenv func(string) string) (*config, error) {
	settings, err := parseSettings(data)
	if err != nil {
		return nil, err
	}

	c := &config{
		path:         path,
		region:       cmp.Or(settings["AWS_REGION"], settings["AWS_DEFAULT_REGION"], "us-east-1"),
		accessKeyID:  settings["AWS_ACCESS_KEY_ID"],
		secretKey:    secret.FromString(settings["AWS_SECRET_ACCESS_KEY"]),
		sessionToken: secret.FromString(settings["AWS_SESSION_TOKEN"]),
	}
	switch {
	case len(settings) == 0:
		return nil, ErrNoConfig
	case c.accessKeyID == "" || c.secretKey.Empty():
		return nil, errors.New("both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are required")
	case fips140.Enforced() && c.secretKey.Len() < minFIPSSecret:
		return nil, fmt.Errorf("FIPS-only mode requires an AWS_SECRET_ACCESS_KEY of at least "+
			"%d characters", minFIPSSecret)
	}

	regional, err := s3.NewDefaultEndpointResolverV2().ResolveEndpoint(context.Background(),
		s3.EndpointParameters{Region: &c.region})
	if err != nil {
		return nil, errors.New("AWS_REGION or AWS_DEFAULT_REGION is not a Region name like eu-west-1")
	}

	address := cmp.Or(settings["AWS_ENDPOINT_URL_S3"], settings["AWS_ENDPOINT_URL"], regional.URI.String())
	if c.endpoint, err = ParseEndpoint(address, settings["AWS_S3_ADDRESSING_STYLE"]); err != nil {
		return nil, err
	}
	if c.proxy, err = chooseProxy(settings, getenv); err != nil {
		return nil, err
	}

	if c.owner, err = usertext.Account(settings["BUCKET_OWNER"]); err != nil {
		return nil, fmt.Errorf("BUCKET_OWNER: %w", err)
	}
	if c.roots, err = readRoots(filepath.Dir(path), settings["AWS_CA_BUNDLE"]); err != nil {
		return nil, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
	}
	return c, nil
}

// parseSettings reads NAME=value lines, without expanding variables or escapes. Its errors omit
// even unknown names, because a stray line of a base64 secret looks like an assignment.
func parseSettings(data secret.Bytes) (map[string]string, error) {
	text, err := usertext.Decode(data.Expose())
	if err != nil {
		return nil, err
	}

	settings := map[string]string{}
	for i, line := range strings.Split(usertext.Plain(string(text)), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}

		if awsFile.MatchString(line) {
			return nil, fmt.Errorf("line %d: this looks like an AWS credentials file; copy its values "+
				"to a file with the lines AWS_ACCESS_KEY_ID=… and AWS_SECRET_ACCESS_KEY=…", i+1)
		}

		match := assignment.FindStringSubmatch(line)
		if match == nil {
			return nil, fmt.Errorf("line %d: expected NAME=value", i+1)
		}

		name := match[1]
		if upper := strings.ToUpper(name); slices.Contains(proxyVariables, upper) {
			name = upper
		}
		if !slices.Contains(settingNames, name) {
			return nil, fmt.Errorf("line %d: unknown setting; the supported settings are %s",
				i+1, strings.Join(settingNames, ", "))
		}
		if settings[name], err = usertext.Value(cmp.Or(match[2:]...)); err != nil {
			return nil, fmt.Errorf("line %d: %s: %w", i+1, name, err)
		}
	}
	return settings, nil
}

// readRoots reads an optional CA bundle, whose path may be relative to dir.
func readRoots(dir, path string) (*x509.CertPool, error) {
	if path == "" {
		return nil, nil
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join(dir, path)
	}

	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return usertext.Roots(data)
}

// Retrieve implements aws.CredentialsProvider.
func (c *config) Retrieve(context.Context) (aws.Credentials, error) {
	return aws.Credentials{
		AccessKeyID:     c.accessKeyID,
		SecretAccessKey: string(c.secretKey.Expose()),
		SessionToken:    string(c.sessionToken.Expose()),
	}, nil
}

// redact removes the session token, which a server may echo. The secret key is never sent.
func (c *config) redact(text string) string {
	if c.sessionToken.Empty() {
		return text
	}
	return strings.ReplaceAll(text, string(c.sessionToken.Expose()), c.sessionToken.String())
}
