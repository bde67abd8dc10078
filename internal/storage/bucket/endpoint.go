package bucket

import (
	"errors"
	"net"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"strings"
)

// Endpoint says how to reach the buckets of a server.
type Endpoint struct {
	url     *url.URL
	virtual bool // requests go to BUCKET.HOST instead of HOST/BUCKET
}

// ParseEndpoint takes the server's URL and the addressing style, which is "path" if it is empty.
func ParseEndpoint(address, style string) (Endpoint, error) {
	u, err := url.Parse(strings.TrimRight(address, "/"))
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" ||
		strings.ContainsAny(address, "@?#") {
		return Endpoint{}, errors.New("the S3 endpoint is not a URL like https://s3.example.com")
	}

	style = strings.ToLower(style)
	if style != "" && style != "path" && style != "virtual" {
		return Endpoint{}, errors.New("the addressing style must be path or virtual")
	}
	return Endpoint{url: u, virtual: style == "virtual"}, nil
}

func (e Endpoint) String() string { return e.url.String() }

// needsVirtualHost matches the errors of Alibaba Cloud, Tencent Cloud and Huawei Cloud.
var needsVirtualHost = regexp.MustCompile(`(?i)SecondLevelDomain|PathStyleDomain|virtual.?host`)

// explain returns the mistake in the endpoint that may have caused a request to fail, or "". The
// same endpoint can be correct, because a server may have the name of one of its buckets.
// useVirtual is the instruction for changing the addressing style.
func (e Endpoint) explain(bucket, useVirtual string, err error) string {
	host := strings.ToLower(e.url.Hostname())
	r := asResponse(err)

	_, unknownHost := errors.AsType[*net.DNSError](err)
	wrongStyle := r != nil && needsVirtualHost.MatchString(r.detail())
	rejected := r != nil && r.Status != http.StatusForbidden && !isTemporary(err)

	switch {
	case !unknownHost && !isUntrusted(err) && !wrongStyle && !rejected:
		return ""
	case strings.HasPrefix(host, bucket+".") || path.Base(e.url.Path) == bucket:
		return "the endpoint seems to contain the bucket's name: specify only the server; " +
			"if it requires BUCKET.HOST addresses, " + useVirtual
	case e.virtual:
		return ""
	case strings.HasPrefix(host, "s3-fips."), wrongStyle:
		return "the server requires BUCKET.HOST addresses: " + useVirtual
	default:
		return ""
	}
}
