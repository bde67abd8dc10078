package bucket

import (
	"context"
	"maps"
	"net/http"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// portableSigner signs only the host, the content's description and the X-Amz headers. The SDK
// would also sign headers that proxies change or drop, such as Accept-Encoding and Range.
type portableSigner struct{ s3.HTTPSignerV4 }

func withPortableSigner(o *s3.Options) { o.HTTPSignerV4 = portableSigner{o.HTTPSignerV4} }

func (s portableSigner) SignHTTP(
	ctx context.Context, credentials aws.Credentials, r *http.Request,
	payloadHash, service, region string, at time.Time, options ...func(*v4.SignerOptions),
) error {
	// Amazon S3 ignores the operation's name, which the SDK adds. Some other servers reject it.
	query := r.URL.Query()
	query.Del("x-id")
	r.URL.RawQuery = query.Encode()

	unsigned := make(http.Header)
	for name, values := range r.Header {
		if !strings.HasPrefix(name, "X-Amz-") && !strings.HasPrefix(name, "Content-") {
			unsigned[name] = values
			delete(r.Header, name)
		}
	}
	defer maps.Copy(r.Header, unsigned)

	return s.HTTPSignerV4.SignHTTP(ctx, credentials, r, payloadHash, service, region, at, options...)
}
